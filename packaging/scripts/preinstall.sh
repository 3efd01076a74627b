#!/bin/sh
# Creates the user that the broker runs as. The package's files belong to it, so it must exist before they are unpacked.
set -e
getent group kbroker >/dev/null || groupadd --system kbroker
getent passwd kbroker >/dev/null || useradd --system --gid kbroker --home-dir /var/lib/kbroker --no-create-home \
    --shell /usr/sbin/nologin --comment "kbroker" kbroker
