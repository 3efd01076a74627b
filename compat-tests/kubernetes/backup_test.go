package kubernetes

import (
	"regexp"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// A volume stands in for the page's bucket. The values mount it at /store in the brokers and in the Jobs.
const (
	storeClaim = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: store},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`
	storeValues = `
extraVolumes: &volumes [{name: store, persistentVolumeClaim: {claimName: store}}]
extraVolumeMounts: &mounts [{name: store, mountPath: /store}]
backup: {extraVolumes: *volumes, extraVolumeMounts: *mounts}`
)

var backupName = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d.-]+Z`)

func TestHelm_enables_tiered_storage_and_backups_and_restores_a_backup(t *testing.T) {
	n := newNamespace(t)
	n.run("kubectl apply -f " + n.file("---\n"+storeClaim))
	n.install("three", "-f "+n.file(storeValues))
	traffic := n.startTraffic("orders")

	n.run(fill(t, commands(t, "Tiered storage", "tieredStorage.location"), "s3://my-bucket", "/store"))
	n.awaitRollout()
	n.run("kubectl exec kbroker-0 -- /kbroker topic create tiered --set remote.storage.enable=true")
	n.run(fill(t, commands(t, "Backup and restore", "backup.enabled"), "s3://my-bucket", "/store"))
	n.awaitRollout()
	traffic.checkTimely()

	const records = "kubectl exec kbroker-0 -- /kbroker topic list | awk '{print $1, $2, $3, $4}'"
	before := n.run(records)
	name := backupName.FindString(n.run(`kubectl create job backup --from=cronjob/kbroker-backup
		kubectl wait job backup --for=condition=complete --timeout=5m
		kubectl logs job/backup`))
	values := n.file(n.run("helm get values kbroker --output yaml"))
	n.run(`helm uninstall kbroker
		kubectl delete pvc data-kbroker-0 data-kbroker-1 data-kbroker-2`)

	restore := commands(t, "Backup and restore", "restore.enabled")
	n.run(fill(t, fill(t, restore, "NAME", name), "my-values.yaml", values))
	n.awaitRollout()
	expect.Equal(t, "topics and their records after the restore", n.run(records), before)
	n.startTraffic("restored").checkTimely()
}
