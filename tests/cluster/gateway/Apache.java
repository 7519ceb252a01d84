// SPDX-License-Identifier: Apache-2.0
// For test_java.py: sends requests with Apache HttpClient 5, whose default settings repeat some of them.
// As a program, it adds 1 to each of the counters at the given URLs, and prints the statuses.
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpHeaders;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Flow;
import java.util.stream.Collectors;
import javax.net.ssl.SSLSession;
import org.apache.hc.client5.http.impl.classic.CloseableHttpClient;
import org.apache.hc.client5.http.impl.classic.HttpClients;
import org.apache.hc.core5.http.io.entity.EntityUtils;
import org.apache.hc.core5.http.io.entity.StringEntity;
import org.apache.hc.core5.http.io.support.ClassicRequestBuilder;

public class Apache {
    static final CloseableHttpClient HTTP = HttpClients.createDefault();

    record Answer(HttpRequest request, int statusCode, HttpHeaders headers, String body) implements HttpResponse<String> {
        public Optional<HttpResponse<String>> previousResponse() { return Optional.empty(); }
        public Optional<SSLSession> sslSession() { return Optional.empty(); }
        public URI uri() { return request.uri(); }
        public HttpClient.Version version() { return HttpClient.Version.HTTP_1_1; }
    }

    static String textOf(HttpRequest.BodyPublisher publisher) {
        var text = HttpResponse.BodySubscribers.ofString(StandardCharsets.UTF_8);
        publisher.subscribe(new Flow.Subscriber<ByteBuffer>() {
            public void onSubscribe(Flow.Subscription subscription) { text.onSubscribe(subscription); }
            public void onNext(ByteBuffer part) { text.onNext(List.of(part)); }
            public void onError(Throwable error) { text.onError(error); }
            public void onComplete() { text.onComplete(); }
        });
        return text.getBody().toCompletableFuture().join();
    }

    static HttpResponse<String> send(HttpRequest request) throws IOException {
        var builder = ClassicRequestBuilder.create(request.method()).setUri(request.uri());
        request.headers().map().forEach((name, values) -> builder.addHeader(name, values.get(0)));
        request.bodyPublisher().ifPresent(body -> builder.setEntity(new StringEntity(textOf(body))));
        return HTTP.execute(builder.build(), answer -> {
            var headers = Arrays.stream(answer.getHeaders())
                    .collect(Collectors.toMap(each -> each.getName(), each -> List.of(each.getValue())));
            String body = answer.getEntity() == null ? "" : EntityUtils.toString(answer.getEntity());
            return new Answer(request, answer.getCode(), HttpHeaders.of(headers, (name, value) -> true), body);
        });
    }

    public static void main(String[] urls) throws IOException {
        for (String url : urls) {
            System.out.println(send(HttpRequest.newBuilder(URI.create(url)).header("Content-Type", "application/json")
                    .POST(HttpRequest.BodyPublishers.ofString("{\"add\": 1}")).build()).statusCode());
        }
    }
}
