#!/usr/bin/env bash
# Tests a .deb end to end: installs it, starts the service, uses and kills the broker, then upgrades, removes and purges it.
# deb_test.sh NEW.deb [OLD.deb]   It modifies the system, so run it on a disposable machine.
set -euo pipefail
new=$1 old=${2:-$1}
export DEBIAN_FRONTEND=noninteractive
trap 'echo "failed in line $LINENO" >&2; journalctl -u kbroker -n 20 --no-pager >&2' ERR
say() { echo "== $*"; }
holds() { kbroker consume greetings | grep -qx "$1"; }

say "install $old"
dpkg -i "$old"
systemctl enable --now kbroker
kbroker topic create greetings
kbroker produce greetings hello
holds hello
/usr/lib/kbroker/bin/kafka-topics.sh --bootstrap-server localhost:9092 --list | grep -qx greetings
kbroker healthcheck

say "kill -9: systemd starts it again, with its data"
before=$(systemctl show -P MainPID kbroker)
systemctl kill -s KILL kbroker
for _ in $(seq 100); do
  now=$(systemctl show -P MainPID kbroker)
  [ "$now" != 0 ] && [ "$now" != "$before" ] && systemctl -q is-active kbroker && break
  sleep 0.2
done
holds hello

say "upgrade to $new: it runs on, with its own settings"
echo "num.partitions=3" >>/etc/kbroker/server.properties
before=$(systemctl show -P MainPID kbroker)
dpkg -i --force-confold "$new"
for _ in $(seq 100); do
  now=$(systemctl show -P MainPID kbroker)
  [ "$now" != 0 ] && [ "$now" != "$before" ] && systemctl -q is-active kbroker && break
  sleep 0.2
done
kbroker version
holds hello
kbroker topic create more
kbroker topic show more --json | grep -q '"partitions":3'

say "remove: the data and the settings stay"
dpkg -r kbroker
if systemctl -q is-active kbroker; then false; fi
test -d /var/lib/kbroker/greetings-0
grep -q num.partitions=3 /etc/kbroker/server.properties
dpkg -i "$new"
systemctl start kbroker
holds hello

say "purge: nothing stays"
dpkg -P kbroker
test ! -e /var/lib/kbroker
test ! -e /etc/kbroker
test ! -e /usr/lib/kbroker
say "all is well"
