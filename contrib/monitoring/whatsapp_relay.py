#!/usr/bin/python3
"""Receives Alertmanager webhooks on loopback and sends each as a template message through the WhatsApp Cloud API."""

import argparse
import json
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

BODY_MAX = 1 << 20
TEXT_MAX = 900  # leaves room for the template's own text within the 1,024 characters of a message


def text_of(webhook: bytes) -> str:
    """Return one line, because a template parameter may not contain line breaks."""
    alerts = json.loads(webhook)["alerts"]
    lines = (f"{a['status']}: {a['annotations'].get('summary') or a['labels']['alertname']}" for a in alerts)
    return " ".join("; ".join(lines).split())[:TEXT_MAX]


def send(options: argparse.Namespace, text: str) -> None:
    template = {"name": options.template, "language": {"code": options.language},
                "components": [{"type": "body", "parameters": [{"type": "text", "text": text}]}]}
    message = {"messaging_product": "whatsapp", "to": options.to, "type": "template", "template": template}
    token = options.token_file.read_text(encoding="utf-8-sig").strip()
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    request = urllib.request.Request(options.url, json.dumps(message).encode(), headers)
    urllib.request.urlopen(request, timeout=10).close()


class Relay(BaseHTTPRequestHandler):
    options: argparse.Namespace
    timeout = 10

    def do_POST(self) -> None:
        try:
            text = text_of(self.rfile.read(max(0, min(int(self.headers["Content-Length"]), BODY_MAX))))
        except (AttributeError, KeyError, TypeError, ValueError):
            self.send_error(400, "expected an Alertmanager webhook")
            return
        try:
            send(self.options, text)
        except OSError as error:
            self.log_error("%s %r", error, error.read(500) if isinstance(error, urllib.error.HTTPError) else "")
            self.send_error(502)  # Alertmanager retries after a 5xx status
            return
        self.send_response(200)
        self.end_headers()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--url", required=True, help="https://graph.facebook.com/VERSION/PHONE_NUMBER_ID/messages")
    parser.add_argument("--token-file", required=True, type=Path, help="file with the access token")
    parser.add_argument("--to", required=True, help="the recipient's phone number, with its country code")
    parser.add_argument("--template", required=True, help="an approved template with one body parameter")
    parser.add_argument("--language", default="en_US", help="the template's language (default: %(default)s)")
    parser.add_argument("--port", default=9095, type=int, help="port on 127.0.0.1 (default: %(default)s)")
    Relay.options = parser.parse_args()
    if not Relay.options.token_file.is_file():
        parser.error(f"{Relay.options.token_file} is not a file")
    HTTPServer(("127.0.0.1", Relay.options.port), Relay).serve_forever()


if __name__ == "__main__":
    main()
