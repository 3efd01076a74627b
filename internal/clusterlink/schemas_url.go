package clusterlink

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/kbroker/kbroker/internal/base/httpproxy"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/registry/catalog"
)

// registryURLProperty is the property with the URL of the source's registry, as in Confluent's serializers.
const registryURLProperty = "schema.registry.url"

// newRegistryClient returns a client for the registry that is configured in properties, and a function that closes the
// client.
func newRegistryClient(properties map[string]string) (*sr.Client, func(), error) {
	o, err := kafkaclient.Settings{Properties: properties}.RegistryOptions()
	if err != nil {
		return nil, nil, err
	}
	var urls []string
	for text := range strings.SplitSeq(properties[registryURLProperty], ",") {
		u, err := url.Parse(strings.TrimSpace(text))
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return nil, nil, errors.New("the schema registry's URL must start with http:// or https://")
		}
		if u.User != nil { // remove the credentials, because errors include the URL
			o.User = u.User.Username()
			o.Password, _ = u.User.Password()
			u.User = nil
		}
		urls = append(urls, strings.TrimSuffix(u.String(), "/"))
	}
	transport := httpproxy.NewTransport(&http.Transport{TLSClientConfig: o.TLS})
	hinting := loginHinter{base: transport, hint: o.LoginHint}
	options := []sr.ClientOpt{sr.URLs(urls...), sr.HTTPClient(&http.Client{Transport: hinting, Timeout: requestTimeout})}
	if o.User != "" {
		options = append(options, sr.BasicAuth(o.User, o.Password))
	} else if o.Token != "" {
		options = append(options, sr.BearerToken(o.Token))
	}
	client, err := sr.NewClient(options...)
	return client, transport.CloseIdleConnections, err
}

// loginHinter is an http.RoundTripper that turns status 401 into an error with a hint, if it has one.
type loginHinter struct {
	base http.RoundTripper
	hint string
}

func (h loginHinter) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := h.base.RoundTrip(request)
	if err != nil || response.StatusCode != http.StatusUnauthorized || h.hint == "" {
		return response, err
	}
	response.Body.Close()
	return nil, fmt.Errorf("%s. %s", response.Status, h.hint)
}

// importFromURL imports the schema versions that were added to or deleted from the source's registry since the last
// import. It also imports the compatibility level of each subject that has such a version, or of all subjects if
// allSettings is set.
func (l *link) importFromURL(ctx context.Context, allSettings bool) error {
	client, closeClient, err := newRegistryClient(l.Properties)
	if err != nil {
		return err
	}
	defer closeClient()
	subjects, err := client.Subjects(sr.WithParams(ctx, sr.ShowDeleted))
	if err != nil {
		return fmt.Errorf("listing the subjects of the source's registry: %w", err)
	}
	slices.Sort(subjects)
	var records []catalog.Record
	for _, subject := range append([]string{sr.GlobalSubject}, subjects...) {
		var versions []catalog.Record
		if subject != sr.GlobalSubject {
			if versions, err = l.changedVersions(ctx, client, subject); err != nil {
				return fmt.Errorf("subject %s: %w", subject, err)
			}
		}
		records = append(records, versions...)
		if len(versions) > 0 || allSettings || subject == sr.GlobalSubject {
			level, err := l.changedLevel(ctx, client, subject)
			if err != nil {
				return fmt.Errorf("reading the compatibility level of %q: %w", subject, err)
			}
			records = append(records, level...)
		}
	}
	return l.importRecords(ctx, records)
}

func isNotFound(err error) bool {
	response, ok := errors.AsType[*sr.ResponseError](err)
	return ok && response.StatusCode == http.StatusNotFound
}

func (l *link) changedVersions(ctx context.Context, client *sr.Client, subject string) ([]catalog.Record, error) {
	withDeleted := sr.WithParams(ctx, sr.ShowDeleted)
	all, err := client.SubjectVersions(withDeleted, subject)
	if err != nil && !isNotFound(err) {
		return nil, err
	}
	live, err := client.SubjectVersions(ctx, subject)
	if err != nil && !isNotFound(err) {
		return nil, err
	}

	local := map[int]catalog.Version{}
	err = l.Schemas.Read(ctx, func(c *catalog.Catalog) error {
		versions, _ := c.Versions(subject, catalog.All) // an error means that there are no versions
		for _, v := range versions {
			local[int(v.Version)] = v
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	var records []catalog.Record
	for _, number := range all {
		name := subject + "/" + strconv.Itoa(number)
		deleted := !slices.Contains(live, number)
		v, exists := local[number]
		_, verified := l.verifiedSchemas.Load(name)
		unchanged := exists && verified && v.Deleted == deleted
		if unchanged || l.state().HasSchemaConflict(name) {
			continue
		}

		schema, err := client.SchemaByVersion(withDeleted, subject, number)
		if err != nil {
			return nil, err
		}
		if exists && int(v.ID) == schema.ID && v.Text == schema.Schema.Schema && v.Deleted == deleted {
			l.verifiedSchemas.Store(name, true)
			continue
		}
		key := schemaKey{Type: "SCHEMA", Subject: subject, Version: int32(number), Magic: 1}
		records = append(records, catalog.Record{Key: []byte(asJSON(key)), Value: withFields([]byte(asJSON(schema)),
			map[string]json.RawMessage{"deleted": json.RawMessage(strconv.FormatBool(deleted))})})
	}
	return records, nil
}

// changedLevel returns a record that sets the local compatibility level of a subject, or the global level, to the
// source's. It returns no record if the two levels are equal, or if the source has none.
func (l *link) changedLevel(ctx context.Context, client *sr.Client, subject string) ([]catalog.Record, error) {
	result := client.Compatibility(ctx, subject)[0]
	switch {
	case isNotFound(result.Err):
		return nil, nil
	case result.Err != nil:
		return nil, result.Err
	case result.Level.String() == "":
		return nil, nil
	}

	var records []catalog.Record
	err := l.Schemas.Read(ctx, func(c *catalog.Catalog) error {
		if own, _ := c.OwnSettings(subject); own.Level != catalog.Level(result.Level.String()) {
			records = []catalog.Record{{Key: []byte(asJSON(schemaKey{Type: "CONFIG", Subject: subject})),
				Value: []byte(asJSON(map[string]string{"compatibilityLevel": result.Level.String()}))}}
		}
		return nil
	})
	return records, err
}
