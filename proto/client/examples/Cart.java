// SPDX-License-Identifier: Apache-2.0
// A shopping cart from Java 17, through the gateway, with nothing but the JDK. It shows the three
// things that a plain key needs: a consistency level, merging siblings, and repeating a write safely.
// This command sets two quantities in Ann's cart, and prints the cart. A quantity of 0 removes.
//
//     SHOAL_GATEWAY=http://127.0.0.1:7480 java Cart.java ann milk 2 tea 1
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.URI;
import java.net.URLDecoder;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.security.SecureRandom;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Collectors;

public class Cart {
    static final String GATEWAY = System.getenv().getOrDefault("SHOAL_GATEWAY", "http://127.0.0.1:7480");
    static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    static final SecureRandom RANDOM = new SecureRandom();

    /** A removed product stays, with the quantity 0, or a merge with an older sibling would bring it back. */
    record Item(long revision, int quantity) {
        Item merge(Item other) {
            if (revision != other.revision) return revision > other.revision ? this : other;
            return quantity > other.quantity ? this : other;
        }
    }

    /** The merged siblings, and the context that stands for them. */
    record Seen(Map<String, Item> items, String context) {}

    static Seen get(String user) throws IOException, InterruptedException {
        HttpResponse<String> answer = send(request(user).GET().build());
        List<String> siblings = switch (answer.statusCode()) {
            case 200 -> List.of(answer.body());
            case 300 -> valuesOf(answer.body());
            case 404 -> List.of();
            default -> throw new IOException(answer.body());
        };
        Map<String, Item> items = new TreeMap<>();
        for (String sibling : siblings) {
            decode(sibling).forEach((product, item) -> items.merge(product, item, Item::merge));
        }
        return new Seen(items, answer.headers().firstValue("Shoal-Context").orElseThrow());
    }

    static void setQuantity(String user, String product, int quantity) throws IOException, InterruptedException {
        Seen seen = get(user);
        Item old = seen.items().getOrDefault(product, new Item(0, 0));
        seen.items().put(product, new Item(old.revision() + 1, quantity));
        // The context replaces the siblings that were merged. One that was written meanwhile stays.
        // All attempts send the same Idempotency-Key, so the nodes count them as one write.
        HttpResponse<String> answer = send(request(user)
                .header("Shoal-Context", seen.context())
                .header("Idempotency-Key", newIdempotencyKey())
                .PUT(HttpRequest.BodyPublishers.ofString(encode(seen.items())))
                .build());
        if (answer.statusCode() != 204) throw new IOException(answer.body());
    }

    /** At the level `quorum`, every read sees the last write, and one of three replicas may be down. */
    static HttpRequest.Builder request(String user) {
        URI uri = URI.create(GATEWAY + "/v1/keys/java-carts/" + escape(user) + "?consistency=quorum");
        return HttpRequest.newBuilder(uri);
    }

    /** Repeats after a lost answer or a temporary error. The nodes recognise a repeat for a minute. */
    static HttpResponse<String> send(HttpRequest request) throws IOException, InterruptedException {
        for (int attempt = 1; ; attempt++) {
            boolean isLast = attempt == 5;
            try {
                HttpResponse<String> answer = sendOnce(request);
                if (isLast || !List.of(502, 503, 504).contains(answer.statusCode())) return answer;
            } catch (IOException lost) {
                if (isLast) throw lost;
            }
            Thread.sleep(100L << attempt);
        }
    }

    /** On Java 17, a request's own timeout ends with the headers. This one covers the body too. */
    static HttpResponse<String> sendOnce(HttpRequest request) throws IOException, InterruptedException {
        var answer = HTTP.sendAsync(request, HttpResponse.BodyHandlers.ofString());
        try {
            return answer.get(8, TimeUnit.SECONDS);
        } catch (ExecutionException | TimeoutException lost) {
            throw new IOException("the gateway has not answered", lost);
        } finally {
            answer.cancel(true);
        }
    }

    /** As in a UUID of version 7, the time comes first, because the nodes need to know a write's age. */
    static String newIdempotencyKey() {
        byte[] random = new byte[10];
        RANDOM.nextBytes(random);
        return String.format("%012x", System.currentTimeMillis()) + HexFormat.of().formatHex(random);
    }

    // The JDK has no JSON parser, so a cart is stored as text that needs no escapes in JSON, such as
    // "milk:1:2 tea:4:0". With a library such as Jackson, store JSON and replace the following methods.

    static List<String> valuesOf(String json) {
        return List.of(json.substring(json.indexOf("[\"") + 2, json.indexOf("\"]")).split("\",\""));
    }

    static String encode(Map<String, Item> items) {
        return items.entrySet().stream()
                .map(each -> escape(each.getKey()) + ":" + each.getValue().revision() + ":" + each.getValue().quantity())
                .collect(Collectors.joining(" "));
    }

    static Map<String, Item> decode(String text) {
        Map<String, Item> items = new TreeMap<>();
        for (String entry : text.split(" ")) {
            String[] parts = entry.split(":");
            items.put(URLDecoder.decode(parts[0], UTF_8), new Item(Long.parseLong(parts[1]), Integer.parseInt(parts[2])));
        }
        return items;
    }

    /** URLEncoder writes a space as "+", which in a path would mean a plus sign. */
    static String escape(String name) {
        return URLEncoder.encode(name, UTF_8).replace("+", "%20");
    }

    public static void main(String[] words) throws IOException, InterruptedException {
        if (words.length % 2 == 0) {
            System.err.println("usage: java Cart.java USER [PRODUCT QUANTITY]...");
            System.exit(2);
        }
        for (int i = 1; i < words.length; i += 2) {
            setQuantity(words[0], words[i], Integer.parseInt(words[i + 1]));
        }
        get(words[0]).items().forEach((product, item) -> {
            if (item.quantity() > 0) System.out.println(product + ": " + item.quantity());
        });
    }
}
