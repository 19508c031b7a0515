"""The console behind nginx, under a path."""
import shutil
import socket
import unittest

from console_scene import ConsoleScene
from nodes import spawn, wait_until
from ports import free_ports
from scene import main

NGINX = shutil.which("nginx") or shutil.which("/usr/sbin/nginx")
CONFIG = """
daemon off;
master_process off;
pid nginx.pid;
events {}
http {
    access_log off;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    proxy_http_version 1.1;
    proxy_set_header Host $http_host;
    server {
        listen 127.0.0.1:%d;
        location /tools/flotilla { proxy_pass %s; }
    }
}
"""


@unittest.skipUnless(NGINX, "nginx is not installed")
class ProxyTest(ConsoleScene):
    def start_nginx(self, upstream):
        """Returns the console's address, without the last slash."""
        [port] = free_ports(1)
        folder = self.cluster.directory / f"nginx{port}"
        folder.mkdir()
        (folder / "nginx.conf").write_text(CONFIG % (port, upstream))
        nginx = spawn([NGINX, "-p", folder, "-c", "nginx.conf", "-e", "stderr"])
        self.addCleanup(nginx.wait)
        self.addCleanup(nginx.terminate)

        def listens():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        wait_until("nginx listens", listens)
        return f"http://127.0.0.1:{port}/tools/flotilla"

    def check_console(self, address):
        self.create_topic()
        for number, slash in enumerate(("", "/")):
            self.browser.open(f"{address}{slash}#/topics/{self.topic}?live=1")
            self.browser.see("Waiting for new records")
            self.produce(f"live record {number}")
            self.browser.see(f"live record {number}")

    def test_nginx_removes_the_path(self):
        self.check_console(self.start_nginx(self.address()))

    def test_the_gateway_removes_the_path(self):
        gateway = self.extra_gateway({"http": {"base_path": "/tools/flotilla"}})
        self.check_console(self.start_nginx(self.address(gateway).rstrip("/")))


if __name__ == "__main__":
    main()
