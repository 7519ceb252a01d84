# SPDX-License-Identifier: Apache-2.0
"""serve.py FOLDER PORT: serves the site to this machine only. With the port 0, it takes a free one."""
import contextlib
import functools
import http.server
import sys


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:
        pass


def main(folder: str, port: str) -> None:
    handler = functools.partial(QuietHandler, directory=folder)
    try:
        server = http.server.ThreadingHTTPServer(('127.0.0.1', int(port)), handler)
    except (OSError, OverflowError) as error:
        sys.exit(f'deploy/site: cannot serve at port {port}: {error}\nName another one: deploy/site PORT')
    print(f'The manual is at http://127.0.0.1:{server.server_port}/ until you press Ctrl-C.', flush=True)
    with contextlib.suppress(KeyboardInterrupt):
        server.serve_forever()


if __name__ == '__main__':
    main(*sys.argv[1:])
