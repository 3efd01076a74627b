set -eu
. /opt/bitnami/scripts/liblog.sh
. /opt/bitnami/scripts/kafka-env.sh
debug "not shown"
retry_while "test -f $KAFKA_CONF_FILE" 1
info "writing the settings"
echo log.dirs=/tmp/from-script >/mnt/shared/config/server.properties
