"""The starting point of doc/two-traefiks.md. The gateway is the Proxmox host, and no machine has aegislb yet."""

import json
import re
import shutil
from pathlib import Path

from deployment import image, services
from deployment.cluster import ADDRESSES, GATEWAY, PUBLIC_CLIENT, Deployment, on_each
from harness import lab
from harness.labs.acme_lab import Pebble
from harness.peers.cloudflare import Cloudflare

PUBLIC = "203.0.113.15"
MACHINES = ("lb-01", "lb-02", "aegis-01", "aegis-02")
CONTAINERS = {"dashboard": "example.org", "intel": "intel.example.org", "notebooks": "notebooks.example.org",
              "notebook-api": "api.notebooks.example.org", "vnc": "vnc.example.org"}
VPN_ONLY = ["--label=traefik.http.middlewares.vpn.ipallowlist.sourcerange=100.64.0.0/10",
            "--label=traefik.http.routers.vnc.middlewares=vpn"]
DASHBOARD = ["traefik.enable=true", "traefik.http.middlewares.admins.ipallowlist.sourcerange=100.64.0.0/10",
             *(f"traefik.http.routers.api.{label}" for label in (
                 "rule=Host(`traefik.example.com`)", "entrypoints=websecure", "service=api@internal",
                 "middlewares=admins", "tls.certresolver=letsencrypt", "tls.domains[0].main=example.org",
                 "tls.domains[0].sans=*.example.org", "tls.domains[1].main=*.example.com"))]
ZONES = ["example.org", "example.com", "example.net"]
PORTS = ["80:80", "443:443", "8081:8080", "8082:8082"]
STATIC = """
global: {checkNewVersion: false, sendAnonymousUsage: false}
entryPoints:
  web: {address: ":80", http: {redirections: {entryPoint: {to: websecure, scheme: https}}}}
  websecure: {address: ":443"}
  metrics: {address: ":8082"}
providers:
  file: {directory: /etc/traefik/dynamic}
  docker: {exposedByDefault: false}
api: {insecure: true}
ping: {}
metrics: {prometheus: {entryPoint: metrics}}
accessLog: {filePath: /etc/traefik/access.log}
certificatesResolvers:
  letsencrypt:
    acme:
      email: ops@example.org
      storage: /etc/traefik/acme.json
      caServer: %s
      dnsChallenge: {provider: %s, propagation: {disableChecks: true}}
"""
PASSTHROUGH = """
tcp:
  routers:
    aegis:
      rule: HostSNI(`example.org`) || HostSNI(`*.example.org`) || HostSNI(`*.notebooks.example.org`)
        || HostSNI(`*.example.com`)
      entryPoints: [websecure]
      tls: {passthrough: true}
      service: aegis
  services:
    aegis: {loadBalancer: {servers: [address: "10.10.10.103:443"]}}
http:
  routers:
    blog: {rule: Host(`blog.example.net`), entryPoints: [websecure], service: blog, tls: {certResolver: letsencrypt}}
  services:
    blog: {loadBalancer: {servers: [url: "http://127.0.0.1:2368"]}}
"""
ROUTERS = """
http:
  routers:
    code: {rule: Host(`code.example.org`), entryPoints: [websecure], service: code, tls: {}}
    private:
      {rule: Host(`private.example.org`), entryPoints: [websecure], service: code, middlewares: [login], tls: {}}
    old:
      rule: Host(`old.example.com`)
      entryPoints: [websecure]
      middlewares: [moved]
      service: noop@internal
      tls: {}
  middlewares:
    login: {basicAuth: {users: ["ann:$apr1$6ffvIZTF$Ojd6q59Hzi5aDTWpgd2ns/"]}}
    moved: {redirectRegex: {regex: "^https://[^/]+/(.*)", replacement: "https://example.org/$1", permanent: true}}
  services:
    code: {loadBalancer: {servers: [url: "http://host.docker.internal:8443"]}}
tls:
  options:
    default:
      cipherSuites: [TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384]
"""
JAILS = """
[sshd]
enabled = false
[traefik-auth]
enabled = true
logpath = /srv/traefik/access.log
"""
ENVIRONMENT = {"EXEC_PATH": "/etc/traefik/hook", "EXEC_SEQUENCE_INTERVAL": "1", "CF_DNS_API_TOKEN": Cloudflare.TOKEN}
HOOK = r"""#!/bin/sh
[ "$1" != present ] || /bin/busybox wget -q -O - --post-data "{\"host\": \"$2\", \"value\": \"$3\"}" %s/set-txt
"""


class Traefiks(Deployment):
    def start(self, package, downloads):
        self.base, self.package = image.base_system(), self.folder / "packages/aegislb_0_amd64.deb"
        self.package.parent.mkdir()
        shutil.copy(package, self.package)
        self.compose = shutil.copy(downloads["docker-compose"], self.package.parent)
        self.network = self.enter_context(lab.Network({name: ADDRESSES[name]
                                                       for name in ("client", "gateway", *MACHINES)}))
        self.put_client_behind_gateway()
        self.on_gateway(f"""ip address add {PUBLIC}/32 dev eth1
            iptables -t nat -A PREROUTING -d {PUBLIC} -p tcp -m multiport --dports 80,443 -j DNAT --to 10.10.10.10""")
        self.ca = Pebble(self.network.machines["gateway"], GATEWAY, self.folder / "pebble", PUBLIC, bad_nonces=0,
                         dns_port=53)
        self.callback(self.ca.end)
        self.root = self.ca.root()
        self.cloudflare = Cloudflare(self.network.machines["aegis-01"], self.ca.dns, ZONES)
        for name in ("lb-01", "lb-02", "aegis-02"):
            self.cloudflare.listen(self.network.machines[name])
        self.callback(self.cloudflare.end)
        self.machines = self.enter_context(self.fresh_machines(*MACHINES))
        self.balancers, self.nodes = self.machines[:2], self.machines[2:]
        on_each(self.machines, self.start_engine)
        self.start_passthrough(self.balancers[0])
        on_each(self.nodes, self.start_applications)
        self.start_terminating(self.nodes[0])

    def install(self, machine, package):
        """Only provides the package. apt loses its sources, because the machine cannot reach them."""
        self.prepare(machine)
        machine.write("/usr/local/share/ca-certificates/issuer.crt", Path(self.root).read_text())
        machine.run(f"cp {package} /root && update-ca-certificates && rm -rf /etc/apt/sources.list*")

    def on_gateway(self, script):
        """Runs a script in the gateway's network namespace, with the programs of the machines' system."""
        with lab.inside(self.network.machines["gateway"]):
            return image.run("chroot", self.base, "sh", "-ec", script)

    def curl_options(self, source=PUBLIC_CLIENT):
        return ["--noproxy", "*", "--cacert", self.root, "--connect-to", f"::{PUBLIC}:", "--interface", source]

    def start_engine(self, machine):
        """Each application will respond with its machine's name."""
        image.run("cp", "-r", services.APPS, machine.path("/srv/apps"))
        machine.write("/srv/www/index.html", machine.name)
        machine.write("/srv/www/health", "ok")
        services.start_engine(machine, "docker")

    def start_applications(self, node):
        """aegis-02 has copies that must stay unused."""
        node.add_service("code", "/bin/busybox httpd -f -p 8443 -h /srv/www")
        node.write("/etc/fail2ban/jail.local", JAILS)
        for name in CONTAINERS:
            self.run_container(node, name)

    def run_container(self, node, name, *options):
        labels = services.labels(name, CONTAINERS[name])
        if name != "notebook-api":  # The certificate from the dashboard's labels covers the other hosts.
            labels = [re.sub(r"tls\.certresolver=\w+", "tls=true", label) for label in labels]
        services.run_container(node, "docker", name, "--volume=/srv/www:/www", *labels, *options,
                               *(VPN_ONLY if name == "vnc" else []))

    def write_static(self, machine, folder):
        """Traefik runs with a hook for DNS-01. The file that the importer gets names Cloudflare instead."""
        machine.write(f"{folder}/traefik.yml", STATIC % (self.ca.directory, "cloudflare"))
        machine.write(f"{folder}/running.yml", STATIC % (self.ca.directory, "exec"))
        machine.write(f"{folder}/hook", HOOK % self.ca.dns.api, 0o755)

    def start_passthrough(self, balancer):
        """One of its own sites is a container below the wildcard, and the other is in the file."""
        self.write_static(balancer, "/etc/traefik")
        balancer.write("/etc/traefik/dynamic/aegis.yml", PASSTHROUGH)
        balancer.add_service("blog", "/bin/busybox httpd -f -p 127.0.0.1:2368 -h /srv/www")
        services.run_container(balancer, "docker", "git", "--volume=/srv/www:/www",
                               *services.labels("git", "git.example.com"))
        balancer.add_service("traefik", f"{services.host_program('traefik')} --configfile=/etc/traefik/running.yml",
                             **ENVIRONMENT)

    def start_terminating(self, node):
        self.write_static(node, "/srv/traefik")
        node.write("/srv/traefik/dynamic/routers.yml", ROUTERS)
        service = {"image": "traefik:v3", "container_name": "traefik", "restart": "unless-stopped", "ports": PORTS,
                   "labels": DASHBOARD, "extra_hosts": ["host.docker.internal:host-gateway"],
                   "volumes": [".:/etc/traefik", "/run/docker.sock:/var/run/docker.sock"]}
        override = {"image": "whoami", "command": "/traefik --configfile=/etc/traefik/running.yml", "profiles": ["old"],
                    "network_mode": "bridge", "logging": {"driver": "journald"},
                    "environment": ENVIRONMENT,
                    "volumes": [f"{services.host_program('traefik')}:/traefik:ro", "/etc/ssl/certs:/etc/ssl/certs:ro",
                                "/lib:/lib:ro", "/lib64:/lib64:ro"]}
        node.write("/srv/traefik/compose.yaml", json.dumps({"services": {"traefik": service}}))
        node.write("/srv/traefik/compose.override.yaml", json.dumps({"services": {"traefik": override}}))
        node.run(f"dpkg -i {self.compose} && cd /srv/traefik && docker compose up -d traefik")
