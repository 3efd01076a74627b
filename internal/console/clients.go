package console

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/clients"
)

// clientRowTopics is how many of its topics a client's row has.
const clientRowTopics = 5

type clientRow struct {
	clients.Client
	// MoreTopics counts those that Topics omits.
	MoreTopics int `json:"moreTopics,omitempty"`
	// Failure describes LastFailure.
	Failure string `json:"failure,omitempty"`
	// IdleMillis and FailedMillis are the times since LastSeen and LastFailure. The browser's clock may be wrong.
	IdleMillis   int64 `json:"idleMillis"`
	FailedMillis int64 `json:"failedMillis"`
}

// listClients lists the clients of all brokers.
func (c *call) listClients() (any, error) {
	if err := c.authorizeCluster(kmsg.ACLOperationDescribe); err != nil {
		return nil, err
	}
	all, problems := c.findClients(clients.Query{})
	return c.clientPage(all, problems), nil
}

// showProducers lists the clients that write to a topic, or were denied that.
func (c *call) showProducers() (any, error) {
	t, err := c.topic(kmsg.ACLOperationDescribe)
	if err != nil {
		return nil, err
	}
	if err := c.authorizeCluster(kmsg.ACLOperationDescribe); err != nil {
		return nil, err
	}
	all, problems := c.findClients(clients.Query{Topic: t.Name})
	all = slices.DeleteFunc(all, func(client clients.Client) bool { return !client.IsProducerOf(t.Name) })
	return c.clientPage(all, problems), nil
}

var errNotResponding = errors.New("it is not responding")

// findClients asks all brokers for their clients, and hides what the caller may not describe. problems says what is
// missing.
func (c *call) findClients(query clients.Query) (found []clients.Client, problems []string) {
	ctx, cancel := context.WithTimeout(c.ctx, statsTimeout)
	defer cancel()
	img := c.Image()
	brokers := img.Brokers()
	outcomes := make([]clients.Outcome, len(brokers))
	var asking sync.WaitGroup
	for i, b := range brokers {
		a := &outcomes[i]
		a.Broker = b.ID
		if b.Fenced {
			a.Err = clients.ErrFenced
			continue
		}
		asking.Go(func() {
			var err error
			a.Response, err = sendRequest[*kmsg.DescribeClusterResponse](ctx, c.kafka, b.ID, 0, query.Request())
			if err != nil {
				a.Err = errNotResponding
			}
		})
	}
	asking.Wait()

	all, missing := clients.Combine(outcomes)
	all.Restrict(clients.Caller{MayDescribe: c.canDescribe, Topics: img.TopicNames})
	for _, m := range missing {
		problems = append(problems, m.String())
	}
	return all.Clients, append(problems, all.Omissions()...)
}

// clientPage returns a page of the clients that match the search. It takes over all.
func (c *call) clientPage(all []clients.Client, problems []string) list[clientRow] {
	if words := c.search(); len(words) > 0 {
		all = slices.DeleteFunc(all, func(client clients.Client) bool { return !words.matches(searchedTexts(&client)...) })
	}

	shown, now := pageOf(c, all), time.Now()
	page := list[clientRow]{Rows: []clientRow{}, Total: shown.Total, Skip: shown.Skip, Problems: problems}
	for _, client := range shown.Rows {
		row := clientRow{Client: client, IdleMillis: max(0, now.Sub(client.LastSeen).Milliseconds())}
		if f := client.LastFailure; f != nil {
			row.Failure, row.FailedMillis = f.String(), max(0, now.Sub(f.Time).Milliseconds())
		}
		row.Topics = client.Topics[:min(len(client.Topics), clientRowTopics)]
		row.MoreTopics = len(client.Topics) - len(row.Topics)
		page.Rows = append(page.Rows, row)
	}
	return page
}

// searchedTexts returns what a search looks at.
func searchedTexts(c *clients.Client) []string {
	texts := []string{c.Principal, c.ClientID, c.Host}
	if c.LastFailure != nil {
		texts = append(texts, c.LastFailure.String())
	}
	for _, s := range c.Software {
		texts = append(texts, s.String())
	}
	for _, t := range c.Topics {
		texts = append(texts, t.Name)
	}
	if c.ThrottleMillis > 0 {
		texts = append(texts, "throttled")
	}
	return texts
}
