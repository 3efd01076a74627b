package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/broker"
)

// maxTierResponseBytes is enough for a message about each of 200,000 partitions.
const maxTierResponseBytes = 64 << 20

// withDropExpired has the actions that accept --drop-expired, and what the flag turns them into.
var withDropExpired = map[tier.Action]tier.Action{
	tier.Reattach: tier.ReattachAndExpire,
	tier.Discard:  tier.DiscardAndExpire,
	tier.TakeOver: tier.TakeOverAndExpire,
}

func (p program) tierCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "tier", Short: "Check tiered storage against the cluster's metadata",
		Long: "Compare the objects in tiered storage with the cluster's metadata, and decide what happens to the " +
			"differences. Each command lists the problems that remain, and exits with code 0 only if there are none.",
		Args: noArguments, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	add := func(action tier.Action, short, long string) {
		sub := &cobra.Command{Use: string(action), Short: short, Long: long, Args: noArguments,
			Example: "  kbroker tier " + string(action) + " --http broker-1:9644",
			RunE:    func(cmd *cobra.Command, _ []string) error { return p.resolveTier(cmd, action) }}
		if withDropExpired[action] != "" {
			sub.Flags().Bool("drop-expired", false, "Proceed although this cluster's retention or earlier deletions will "+
				"delete objects")
		}
		cmd.AddCommand(sub)
	}
	const watches = " The command watches the store for three of the other cluster's task intervals (90 seconds by " +
		"default), and fails if that cluster is running. Without --drop-expired, it also fails if records would " +
		"expire at once, or the other cluster's retention is longer."
	add(tier.Check, "List unexplained, missing and corrupt objects",
		"List the objects that the metadata can't explain, those that are missing or corrupt, and the uncopied "+
			"records that this broker lacks as a leader. The command downloads up to 1 GiB or 2,000 objects, starting "+
			"where the last check ended, and prints its coverage. It compares only the sizes of the rest, and deletes nothing.")
	add(tier.Reattach, "Add unexplained objects to their topics",
		"Add the objects that the metadata can't explain to their topics, after the metadata was rolled back. The command "+
			"also re-creates lost topics and restores their configs. It leaves a partition unchanged if its log has other "+
			"records at the same offsets. Stop any copy of the cluster first.")
	add(tier.Discard, "Delete unexplained objects",
		"Let the broker delete the objects that the metadata can't explain. They may hold the only copy of records. Stop "+
			"any copy of the cluster first."+watches)
	add(tier.AcceptLoss, "Upload lost objects again, or let consumers skip them",
		"Accept the loss of the missing objects, and of the corrupt ones that a broker has reported. A replica that "+
			"still has their records uploads them again; otherwise consumers skip those offsets. The command also gives up "+
			"the uncopied records that this broker lacks as a leader. Make sure first that the broker has the right "+
			"--tiered-storage location.")
	add(tier.TakeOver, "Let the objects of a restored cluster expire",
		"Let a cluster that was restored from tiered storage delete the former cluster's objects when their records "+
			"expire. The former cluster must be gone for good: it would lose those records. If it returns, it deletes "+
			"nothing until you run this command on it."+watches)
	return cmd
}

func (p program) resolveTier(cmd *cobra.Command, action tier.Action) error {
	client, err := newAdminClient(cmd, nil)
	if err != nil {
		return err
	}
	if drop, _ := cmd.Flags().GetBool("drop-expired"); drop {
		action = withDropExpired[action]
	}
	raw, err := client.call(cmd.Context(), http.MethodPost, "/tier/"+string(action), nil, maxTierResponseBytes)
	if err != nil {
		return err
	}
	var response broker.TierResponse
	decodeErr := json.Unmarshal(raw.body, &response)
	failedWithoutReason := raw.status != http.StatusOK && response.Error == ""
	if decodeErr != nil || failedWithoutReason {
		return fmt.Errorf("%s responded with HTTP %d. It is not a kbroker HTTP endpoint, or its version is too old",
			client.port.URL, raw.status)
	}
	printList(p.out, "Done:", response.Done)
	printList(p.out, "Problems:", response.Problems)
	for _, note := range response.Notes {
		fmt.Fprintln(p.out, text.Printable(note))
	}
	switch {
	case response.Error != "":
		return errors.New(response.Error)
	case len(response.Problems) > 0:
		return fmt.Errorf("tiered storage has %s", text.Counted(len(response.Problems), "problem"))
	}
	_, err = fmt.Fprintln(p.out, "Tiered storage needs no decision.")
	return err
}
