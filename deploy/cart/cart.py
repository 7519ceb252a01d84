# SPDX-License-Identifier: Apache-2.0
"""An example application: shopping carts in Shoal, served over HTTP.

    PUT /carts/ann/milk/2       sets the quantity of a product; 0 removes it
    GET /carts/ann              shows the cart

A request may choose its consistency level, as in /carts/ann?consistency=one, or else its quorums, as
in /carts/ann/milk/2?r=2&w=all."""
import json
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

import shoal

# A cart is a map from products to quantities, so the nodes merge concurrent changes. At the default
# level, every read sees the last write, and one of three replicas may be down. A cart expires 30 days
# after its last change. The nodes are in SHOAL_NODES.
carts = shoal.Client().bucket('example-cart-maps', key_ttl_ms=timedelta(days=30))


def options(query: dict[str, str], quorum: str) -> dict[str, Any]:
    return {name: query[name] for name in ('consistency', quorum) if name in query}


def products(user: str, query: dict[str, str]) -> dict[str, int]:
    cart = carts.read(user, **options(query, 'r'))
    fields = cart.value if cart.type == 'map' else {}
    return {product.decode(): int(quantity) for product, quantity in sorted(fields.items())}


def set_quantity(user: str, product: str, quantity: int, query: dict[str, str]) -> None:
    """Sets a value instead of adding to a counter, because that is safe to repeat, as a PUT must be."""
    if quantity:
        carts.change_map(user, set={product: str(quantity)}, **options(query, 'w'))
    else:
        carts.change_map(user, remove=product, **options(query, 'w'))


def serve(method: str, target: str) -> tuple[int, object]:
    url = urlsplit(target)
    query = dict(parse_qsl(url.query))
    match [method, *map(unquote, url.path.strip('/').split('/'))]:
        case ['GET', 'carts', user]:
            return 200, products(user, query)
        case ['PUT', 'carts', user, product, wanted] if wanted.isdecimal():
            set_quantity(user, product, int(wanted), query)
            return 200, products(user, query)
    return 404, {'error': 'use GET /carts/USER or PUT /carts/USER/PRODUCT/QUANTITY'}


class Handler(BaseHTTPRequestHandler):
    def answer(self) -> None:
        try:
            status, body = serve(self.command, self.path)
        except (ValueError, shoal.BadRequest) as error:
            status, body = 400, {'error': str(error)}
        except shoal.ShoalError as error:
            status, body = 503, {'error': str(error)}
        self.send_response(status)
        self.send_header('Content-Type', 'application/json')
        self.end_headers()
        self.wfile.write(json.dumps(body).encode() + b'\n')

    do_GET = do_PUT = answer


if __name__ == '__main__':
    ThreadingHTTPServer(('', 8000), Handler).serve_forever()
