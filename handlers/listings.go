package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// listFunc estimates what the response to a request lists although the request doesn't name it. The estimate may be too
// high, for example because it ignores filters and ACLs. That only makes fewer such requests run at the same time.
type listFunc func(*Handlers, kmsg.Request) wire.Listing

// listing returns the API with a listFunc.
func (a API) listing(lists listFunc) API {
	a.lists = lists
	return a
}

// Listing implements wire.Config.Listing.
func (h *Handlers) Listing(req kmsg.Request) wire.Listing { return h.table[req.Key()].lists(h, req) }

// ClusterElements implements wire.Config.ClusterElements.
func (h *Handlers) ClusterElements() int {
	img := h.Metadata.Image()
	return img.NumTopics() + img.NumPartitions()
}

// listsMetadata also counts the partitions of named topics, because one topic can have thousands. A request that
// may create topics waits for the controller, for as long as that has no quorum, so it is charged afterwards.
func listsMetadata(h *Handlers, r kmsg.Request) (l wire.Listing) {
	req := r.(*kmsg.MetadataRequest)
	if requestsAllTopics(req.Version, req.Topics) {
		return wire.Listing{Elements: h.ClusterElements()}
	}

	img, existing := h.Metadata.Image(), 0
	for _, requested := range req.Topics {
		topic := img.TopicByID(requested.TopicID)
		if topic == nil && requested.Topic != nil {
			topic = img.Topic(*requested.Topic)
		}
		if topic != nil {
			l.Elements += len(topic.Partitions)
			existing++
		}
	}
	l.Elements = min(l.Elements, img.NumPartitions()) // a request may repeat a topic
	if allowsAutoCreation(req) {
		l.Deferred, l.DeferredElements = true, existing
	}
	return l
}

func listsTopicPage(h *Handlers, r kmsg.Request) wire.Listing {
	req := r.(*kmsg.DescribeTopicPartitionsRequest)
	partitions := min(int(req.ResponsePartitionLimit), h.settings.maxDescribedPartitions)
	return wire.Listing{Elements: min(2*partitions, h.ClusterElements())} // each partition may be of another topic
}

func listsReassignments(h *Handlers, r kmsg.Request) wire.Listing {
	if r.(*kmsg.ListPartitionReassignmentsRequest).Topics != nil {
		return wire.Listing{}
	}
	return wire.Listing{Elements: h.ClusterElements()}
}

func listsElections(h *Handlers, r kmsg.Request) wire.Listing {
	if r.(*kmsg.ElectLeadersRequest).Topics != nil {
		return wire.Listing{}
	}
	return wire.Listing{Elements: h.ClusterElements(), MayBlock: true}
}

func listsLogDirs(h *Handlers, r kmsg.Request) wire.Listing {
	if r.(*kmsg.DescribeLogDirsRequest).Topics != nil {
		return wire.Listing{}
	}
	return wire.Listing{Elements: h.ClusterElements(), MayBlock: true}
}

func listsGroups(h *Handlers, _ kmsg.Request) wire.Listing {
	return wire.Listing{Elements: h.Groups.NumGroups(), MayBlock: true}
}

func listsTransactions(h *Handlers, _ kmsg.Request) wire.Listing {
	return wire.Listing{Elements: h.Transactions.NumIDs(), MayBlock: true}
}

func listsOffsets(h *Handlers, r kmsg.Request) wire.Listing {
	req := r.(*kmsg.OffsetFetchRequest)
	l := wire.Listing{MayBlock: true}
	if req.Version < 8 && req.Topics == nil {
		l.Elements = h.Groups.NumOffsets(req.Group)
	}
	for _, g := range req.Groups {
		if g.Topics == nil {
			l.Elements += h.Groups.NumOffsets(g.Group)
		}
	}
	return l
}

func listsShareOffsets(h *Handlers, r kmsg.Request) wire.Listing {
	l := wire.Listing{MayBlock: true}
	for _, g := range r.(*kmsg.DescribeShareGroupOffsetsRequest).Groups {
		if g.Topics == nil {
			l.Elements += h.Groups.NumOffsets(g.GroupID)
		}
	}
	return l
}

func listsACLs(h *Handlers, r kmsg.Request) wire.Listing {
	if req := r.(*kmsg.DescribeACLsRequest); req.ResourceName != nil || req.Principal != nil {
		return wire.Listing{}
	}
	return wire.Listing{Elements: h.Metadata.Image().NumACLs()}
}

func listsDeletedACLs(h *Handlers, r kmsg.Request) wire.Listing {
	namesNothing := func(f kmsg.DeleteACLsRequestFilter) bool { return f.ResourceName == nil && f.Principal == nil }
	if !slices.ContainsFunc(r.(*kmsg.DeleteACLsRequest).Filters, namesNothing) {
		return wire.Listing{}
	}
	return wire.Listing{Elements: h.Metadata.Image().NumACLs(), MayBlock: true}
}

func listsConfigResources(h *Handlers, _ kmsg.Request) wire.Listing {
	img := h.Metadata.Image()
	return wire.Listing{Elements: img.NumTopics() + img.NumConfigResources()}
}

// listsStoredAsConfigs is for quotas and delegation tokens, which the metadata image stores as config resources.
func listsStoredAsConfigs(h *Handlers, _ kmsg.Request) wire.Listing {
	return wire.Listing{Elements: h.Metadata.Image().NumConfigResources()}
}

func listsUsers(h *Handlers, r kmsg.Request) wire.Listing {
	if len(r.(*kmsg.DescribeUserSCRAMCredentialsRequest).Users) > 0 {
		return wire.Listing{}
	}
	return listsStoredAsConfigs(h, r)
}
