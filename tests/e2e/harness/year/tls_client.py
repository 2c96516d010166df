"""Usage: tls_client.py ROOT TIMEOUT

Makes a verified handshake for each input line "ADDRESS HOST", and prints "valid SERIAL" or "failed ERROR". It is a
process of its own, so that OpenSSL can verify by the simulated clock.
"""

import socket
import ssl
import sys


def main(root, timeout):
    trust = ssl.create_default_context(cafile=root)
    for address, host in map(str.split, sys.stdin):
        try:
            with socket.create_connection((address, 443), float(timeout)) as s:
                with trust.wrap_socket(s, server_hostname=host) as tls:
                    print("valid", tls.getpeercert()["serialNumber"], flush=True)
        except OSError as error:
            print("failed", getattr(error, "verify_message", error), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
