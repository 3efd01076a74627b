// Package tier copies the closed segments of tiered topics to an object store, and deletes them there when they expire
// (KIP-405). Package object defines the format of the objects and reads them.
//
// Each broker has one Manager, which connects the parts listed in manager.go. Each part has its own state and locks.
// Once per remote.log.manager.task.interval.ms the Manager runs a round (round.go), which applies local and remote
// retention and starts uploads. One broker of the cluster, called the sweeper, also deletes the objects that are no
// longer needed, and describes the tiered topics in the store.
//
// The decisions are pure functions: plan.go decides what to copy and where the log starts, evidence.go which objects
// can be deleted, and chain.go which objects form a remote log.
//
// Recover rebuilds topics from the store alone, for a restore. Manager.Resolve uses the same code to reattach objects
// after a rollback.
//
// # Source files
//
//	the manager      manager.go, env.go, round.go, step.go, requests.go
//	status           status.go, findings.go, verdict.go, controller_errors.go
//	copying          plan.go, upload*.go, replicas.go, local_copy.go
//	local deletion   release.go, checker.go, shared_checks.go, reassignment.go, remote_end.go
//	remote deletion  sweeper.go, survey.go, evidence.go, audit.go, deleters.go, deletion_queue.go,
//	                 default_retention.go
//	store identity   identity.go, marker.go, location.go, confirmation.go
//	other clusters   claims.go, liveness.go, ownership.go, adoption.go, take_over.go, restored_clusters.go
//	descriptions     catalog.go, description.go, schemas.go
//	damage           missing.go, bad_record.go, repair.go, replacement.go, losses.go
//	rollbacks        rollback.go, conflicts.go, reattach.go, resumption.go
//	restoring        recovery.go, chain.go, contents.go, stored_clusters.go
//	kbroker tier     resolve.go, check.go, accept_loss.go, forecast.go
//
// # Invariants
//
//   - metadata.RemoteLog, the list of a partition's objects, is the only record of what has been copied. A leader
//     uploads objects, reads their ends back, and then requests the controller to append them. The controller rejects
//     the request if it comes from a former leader, leaves a gap, or began before the remote log last changed.
//   - Only records below the last stable offset are copied. The remote log therefore takes precedence over any replica
//     whose log conflicts with it.
//   - An object's name is never used for other records, so no conditional write is needed.
//   - A replica deletes a local segment only if the remote log has all its records or the log start offset has passed
//     it. The broker must also have verified that it uses the cluster's object store (marker.go, location.go), and
//     have just checked that segment's objects (checker.go, release.go), even if its disk is full. The replicas share
//     the download (shared_checks.go). A download also precedes a reassignment that removes the last local copy
//     (reassignment.go), and the reset of a replica that has fallen behind (remote_end.go).
//   - Reads skip an object's offsets only if an operator has accepted their loss (losses.go).
//   - An object is deleted only if the metadata records that decision, or another upload was committed in its place by
//     a leader that had the object's records (audit.go). The topic's description shows a deletion before it happens.
//   - Nothing is deleted while the store has an object or a claim that the metadata can't explain, an object that
//     conflicts with a remote log (conflicts.go), or the mark of another owner.
//
// # Objects
//
//	clusters/STORE                                                 lets a restore find the clusters of a location
//	probes/TOKEN                                                   tests a store that isn't used yet; deleted at once
//	STORE/marker                                                   proves that a broker uses the cluster's store
//	STORE/locations/TOKEN                                          tells that store from a copy of it; see location.go
//	STORE/claims/TOKEN-NUMBER                                      detects a cloned or rolled-back cluster; see claims.go
//	STORE/claims/owner-STORE                                       who has taken the directory over; see ownership.go
//	STORE/topics/TOPIC-ID-INDEX.json                               a topic's description; see description.go
//	STORE/schemas/NUMBER-END-TOPIC-ID-EPOCH.json                   a copy of the schema registry; see schemas.go
//	STORE/TOPIC-ID/PARTITION/BASE-END-EPOCH-VERSION-NONCE.segment  one metadata.RemoteSegment
//
// STORE is metadata.Image.RemoteStoreID, so several clusters can share a location. Other names are ignored.
//
// # Limits of recovery
//
//   - A restore needs a topic's description, which brokers write since format version 9. If the topic's objects are
//     gone too, nothing reports the topic.
//   - A deletion or config change reaches the description in about a second, and an upload within a task interval. Both
//     wait while the store is down or deletions are suspended. An older description restores older configs and deleted
//     records, and doesn't show that later objects are missing.
//   - A copy of a cluster is taken for a moved data directory if the original never renewed its claim after the
//     copying, because it stopped or lost the store within one task interval (claims.go).
//   - Only its mark protects a restored cluster's objects from a former owner. It has one if it was the last to take
//     them over, and has run since any rollback of the store (ownership.go).
//   - Deleting records or a topic, disabling tiering, expiry and Discard also cover another history's objects at those
//     offsets, even ones that are put back later.
//   - After Reattach, records that were deleted before the rollback return if their objects still exist.
//   - A transaction that a rollback or a lossy import has reopened gets the outcome that a partition's objects record,
//     if they are reattached before it ends. Its coordinator can decide otherwise for its other partitions.
//     Transactional producers may be fenced until their epoch passes the objects'.
//
// # Clocks
//
// Rounds and the delay before a deletion use the clock that tests can advance. A call that advances this clock blocks
// until the uploads that it triggers have finished. Timeouts, retries, the copy quota and listings use the system
// clock.
package tier
