package helm

import (
	"testing"
)

func TestRestore_from_tiered_storage_needs_no_backup(t *testing.T) {
	store := t.TempDir()
	values := []string{"-f", production, realUser, "--set", "tieredStorage.location=" + store,
		"--set", "extraVolumes[0].name=tier,extraVolumeMounts[0].name=tier,extraVolumeMounts[0].mountPath=" + store,
		"--set", `settings.remote\.log\.manager\.task\.interval\.ms=100`}
	r, all := render(t, values...), pods(t)
	for i, p := range all {
		p.begin(r, i)
	}
	client := " --tls --user-file " + all[0].root + "/etc/kbroker/users/users --broker " + verified(all[0].Addr)
	all[0].exec("cluster status")
	all[0].exec("topic create orders --set remote.storage.enable=true --set local.retention.ms=100" + client)
	all[0].exec("produce orders first" + client)
	all[0].exec("tier check", "1 of 1 object")
	restoring := render(t, append(values, "--set", "restore.enabled=true,restore.fromTieredStorage=true")...)
	for _, p := range all {
		p.Kill()
	}
	for i, p := range all {
		if job := restoring.restores[i]; len(job.Volumes) != 2 || len(job.Containers[0].Mounts) != 2 {
			t.Errorf("the job can't reach the store: %+v", job)
		}
		p.Dir = t.TempDir()
		restoring.runJob(t, restoring.restores[i], "/data", p.Dir)
	}
	for i, p := range all {
		p.begin(r, i)
	}
	all[0].exec("cluster status")
	all[0].exec("consume orders"+client, "first")
	all[0].exec("tier take-over")
}
