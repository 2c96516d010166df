"""The application on a backend node: nginx, which can hang, fail or be slow while it passes its health check."""

import signal
import socket
from string import Template

from harness.lab import Process, inside, wait_until

# Port 8081 accepts no connection, so a slow response takes the 1.5 s of a timeout.
CONF = Template("""
daemon off; master_process off; user root root; pid pid; events { }
http { access_log off; client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t;
       scgi_temp_path t; proxy_connect_timeout 1500ms; proxy_read_timeout 1500ms;
       server { listen 127.0.0.1:8080;
                location / { if (-f $folder/fails) { return 500; }
                             if (-f $folder/is_slow) { proxy_pass http://127.0.0.1:8081; break; }
                             rewrite ^ /page last; error_page 504 = /page; }
                location /page {
                    return 200 '{"node": "$name", "headers": [["x-forwarded-for", "$$http_x_forwarded_for"]]}'; } } }
""")


class ApplicationProcess(Process):
    def __init__(self, machine, folder, name):
        folder.mkdir(exist_ok=True)
        (folder / "pid").unlink(missing_ok=True)
        (folder / "nginx.conf").write_text(CONF.substitute(name=name, folder=folder))
        with inside(machine):
            self.tarpit = socket.create_server(("127.0.0.1", 8081))
        super().__init__(machine, folder, "nginx", "-p", folder, "-c", "nginx.conf", "-e", "stderr")
        wait_until((folder / "pid").exists, 30, f"the application on {name}")

    def spoil(self, fault):
        """`fault` is "hangs", "fails" or "is_slow"."""
        self.send(signal.SIGSTOP) if fault == "hangs" else (self.folder / fault).touch()

    def repair(self, fault):
        self.send(signal.SIGCONT) if fault == "hangs" else (self.folder / fault).unlink()

    def kill(self):
        super().kill()
        self.tarpit.close()
