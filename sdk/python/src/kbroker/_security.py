"""TLS and SASL settings for clients."""

from __future__ import annotations

import ssl
from dataclasses import dataclass, field
from typing import Any, Literal, TypeAlias
from urllib.parse import quote

SecurityProtocol: TypeAlias = Literal["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]


@dataclass(frozen=True)
class Security:
    """The TLS and SASL settings for clients."""

    protocol: str = "PLAINTEXT"
    ca_file: str | None = None
    """The path of the CA certificate."""
    ca: str | None = field(default=None, repr=False)
    """The same certificate in PEM format."""
    mechanism: str | None = None
    username: str | None = None
    password: str | None = None


def security_of(given: dict[str, Any] | None) -> Security:
    if not given:
        return Security()
    return Security(given["protocol"], *map(given.get, ("caFile", "ca", "mechanism", "username", "password")))


def https_registry_url(bootstrap: str, port: int, security: Security) -> str:
    host = bootstrap.split(",")[0].rpartition(":")[0]
    if security.username:
        host = f"{quote(security.username, safe='')}:{quote(security.password or '', safe='')}@{host}"
    return f"https://{host}:{port}"


def librdkafka_config(bootstrap: str, security: Security) -> dict[str, Any]:
    config = {
        "bootstrap.servers": bootstrap,
        "security.protocol": security.protocol,
        "ssl.ca.pem": security.ca,
        "sasl.mechanism": security.mechanism,
        "sasl.username": security.username,
        "sasl.password": security.password,
    }
    return {name: value for name, value in config.items() if value}


def python_client_kwargs(bootstrap: str, security: Security) -> dict[str, Any]:
    kwargs = {
        "bootstrap_servers": bootstrap,
        "security_protocol": security.protocol,
        "ssl_context": ssl.create_default_context(cadata=security.ca) if security.ca else None,
        "sasl_mechanism": security.mechanism,
        "sasl_plain_username": security.username,
        "sasl_plain_password": security.password,
    }
    return {name: value for name, value in kwargs.items() if value}
