"""A certificate authority for process tests."""

import subprocess
import time

from cluster import HOST


class Authority:
    def __init__(self, directory):
        self.directory, self.file = directory, directory / "ca.pem"
        (directory / "index").touch()
        (directory / "ca.cnf").write_text(
            "[ca]\ndefault_ca=c\n[c]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes\npolicy=p\n"
            "default_md=sha256\ncopy_extensions=copy\nunique_subject=no\n"
            "[p]\ncommonName=supplied\n")
        self._openssl("req -x509 -newkey ed25519 -nodes -subj /CN=ca -keyout ca.key -out ca.pem")

    def _openssl(self, command):
        subprocess.run(["openssl", *command.split()], cwd=self.directory, check=True,
                       capture_output=True)

    def issue(self, name, subject, hosts=f"IP:{HOST}", valid_in=-60, lifetime=86400):
        """Returns a file with the certificate and its key."""
        names = f"-addext subjectAltName={hosts}" if hosts else ""
        self._openssl(f"req -newkey ed25519 -nodes -subj {subject} {names} -keyout key -out csr")
        start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + seconds))
                      for seconds in (valid_in, lifetime))
        self._openssl("ca -batch -notext -preserveDN -config ca.cnf -cert ca.pem -keyfile ca.key "
                      f"-startdate {start} -enddate {end} -in csr -out issued")
        issued = self.directory / "issued"
        issued.write_text(issued.read_text() + (self.directory / "key").read_text())
        return issued.rename(self.directory / f"{name}.pem")

    def revoke(self, *certificates, form="PEM"):
        """Adds certificates to the revocation list, and returns its file."""
        sign = "ca -config ca.cnf -cert ca.pem -keyfile ca.key"
        for certificate in certificates:
            self._openssl(f"{sign} -revoke {certificate}")
        self._openssl(f"{sign} -gencrl -crldays 1 -out crl.pem")
        self._openssl(f"crl -in crl.pem -outform {form} -out crl.new")
        return (self.directory / "crl.new").rename(self.directory / "crl")

    def serve_clients(self, cluster, certificate, *flags):
        for node in cluster.nodes:
            node.flags += [f"--listen-client-urls=https://{node.address}", *flags,
                           f"--cert-file={certificate}", f"--key-file={certificate}"]
            node.start(wait=False)

    def curl(self, node, path, *arguments):
        """Returns the body, then the HTTP version and status."""
        return subprocess.run(
            ["curl", "-s", "--noproxy", "*", "-m", "30", "-w", " %{http_version} %{http_code}",
             "--cacert", self.file, *arguments, f"https://{node.address}{path}"],
            capture_output=True, text=True, check=False).stdout
