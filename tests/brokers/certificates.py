"""A certificate for 127.0.0.1 as a server or a client, from an authority that only the tests' peers trust."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

import trustme
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key


@dataclass(frozen=True)
class Certificates:
    authority: Path
    certificate: Path
    key: Path

    def for_client(self) -> list[str]:
        """The settings of a credential."""
        return [f"sslcert=@{self.certificate}", f"sslkey=@{self.key}"]


def issue(folder: Path) -> Certificates:
    files = Certificates(folder / "authority.pem", folder / "certificate.pem", folder / "key.pem")
    authority = trustme.CA()
    issued = authority.issue_cert("127.0.0.1")
    authority.cert_pem.write_to_path(files.authority)
    issued.cert_chain_pems[0].write_to_path(files.certificate)
    # Java reads only PKCS #8.
    key = load_pem_private_key(issued.private_key_pem.bytes(), None)
    files.key.write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    return files
