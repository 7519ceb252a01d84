# SPDX-License-Identifier: Apache-2.0
#
# The example application of deploy/compose.yaml. It is built from the root of the repository.
FROM debian:trixie-slim
RUN apt-get update -qq && apt-get install -qq --no-install-recommends python3-msgpack
COPY --chown=nobody:nogroup proto/client/python/shoal /app/shoal
COPY --chown=nobody:nogroup deploy/cart/cart.py /app/
USER nobody
CMD ["python3", "/app/cart.py"]
