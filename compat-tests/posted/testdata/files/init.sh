echo log.dirs=/tmp/from-script >/mnt/shared/config/server.properties
