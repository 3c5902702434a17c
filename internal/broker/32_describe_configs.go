package broker

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
)

// DescribeConfigs, versions 1 to 4.
//
// What is shown is what is in force, with its source and its synonyms (KIP-226), type
// and documentation (KIP-569), as ConfigHelper does. An empty list of keys, or a null
// one, asks for all. The broker's own configuration is asked for by its id, what was
// set for all brokers by the empty name. A group that was told nothing, or does not exist,
// has what the broker gives to all groups (KIP-848, KIP-1043). There are no loggers or client
// metrics to configure: their lists are empty.
//
// Unlike Kafka's, an answer is bounded: resources beyond describedEntriesMax keys are
// refused, and the client may ask for them in another request.
//
// Rights: DESCRIBE_CONFIGS on the topic or the group, for all else on the cluster.

// describedEntriesMax is room for all keys of more than ten thousand topics: some 130 MiB.
const describedEntriesMax = 340_000

func (b *Broker) handleDescribeConfigs(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.DescribeConfigsRequest)
	return replyFunc(func(context.Context) (wire.Response, error) { return b.describeConfigs(r, req), nil })
}

func (b *Broker) describeConfigs(r *wire.Request, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	left := describedEntriesMax
	for i := range req.Resources {
		rr := &req.Resources[i]
		out := kmsg.NewDescribeConfigsResponseResource()
		out.ResourceType, out.ResourceName = rr.ResourceType, rr.ResourceName
		var entries []catalog.ConfigEntry
		typ := catalog.ResourceType(rr.ResourceType)
		err := b.authorizeConfig(r, opDescribeConfigs, typ, rr.ResourceName)
		if err == nil {
			entries, err = b.configOf(r, typ, rr.ResourceName)
		}
		if left -= len(entries); left < 0 {
			entries, err = nil, errTooManyConfigs
		}
		out.ErrorCode = b.code("describe configs of "+rr.ResourceName, err)
		if out.ErrorMessage = clientMessage(out.ErrorCode, err); out.ErrorMessage == nil || errors.Is(err, catalog.ErrUnknownTopic) {
			out.ErrorMessage = new(string) // as Kafka: empty, not null
		}
		for j := range entries {
			if len(rr.ConfigNames) == 0 || slices.Contains(rr.ConfigNames, entries[j].Name) {
				out.Configs = append(out.Configs, describedConfig(req, &entries[j]))
			}
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

var errTooManyConfigs = catalog.Refuse(catalog.ErrPolicyViolation, "Too many resources for one request.")

func (b *Broker) configOf(r *wire.Request, typ catalog.ResourceType, name string) ([]catalog.ConfigEntry, error) {
	switch typ {
	case catalog.ResourceTopic:
		if ref := b.findNamed(r, name); ref.t == nil && ref.code != codeUnknownTopicOrPartition {
			return nil, lookupError(ref.code)
		}
		return b.topicConfig(r, name)
	case catalog.ResourceBroker:
		if name == "" {
			return b.o.Catalog.BrokerDefaultConfig(), nil
		}
		if err := b.checkOwnID(name, " or empty string,"); err != nil {
			return nil, err
		}
		entries, err := b.brokerConfig(name)
		return b.withSuperUsers(entries), err
	case catalog.ResourceBrokerLogger:
		if name == "" {
			return nil, catalog.Refuse(catalog.ErrInvalidRequest, "Broker id must not be empty")
		}
		return nil, b.checkOwnID(name, "")
	case catalog.ResourceClientMetrics:
		if name == "" {
			return nil, catalog.Refuse(catalog.ErrInvalidRequest, "Client metrics subscription name must not be empty")
		}
		return nil, nil
	case catalog.ResourceGroup:
		if name == "" {
			return nil, catalog.Refuse(catalog.ErrInvalidRequest, "Group name must not be empty")
		}
		if !b.has(needsGroups) {
			return nil, nil
		}
		return b.o.Catalog.GroupConfig(name), nil
	}
	return nil, catalog.Refuse(catalog.ErrInvalidRequest, "Unsupported resource type: %d", typ)
}

// topicConfig describes a topic. A copy gets the retention that the cluster applies, not that of this broker alone.
//
// Pins are reported as the topic's own settings where version 0.6 depends on that:
//
//   - When it restores a topic, it copies no other settings, so its own retention would replace a pinned one.
//   - As the controller, it lifts a protection if a request unsets only the key "protected". A tool that unsets the
//     keys that it does not know sends just that, unless it sees the pins too.
func (b *Broker) topicConfig(r *wire.Request, name string) ([]catalog.ConfigEntry, error) {
	entries, err := b.o.Catalog.TopicConfig(name)
	if r.ClientID == migrate.ClientID {
		b.o.Catalog.ApplyPeers(entries)
	}
	olderController := b.o.Cluster != nil && !b.layout().MarksPins
	if r.ClientID != migrate.ClientID && !olderController {
		return entries, err
	}
	for i := range entries {
		if entries[i].Pinned {
			entries[i].Default, entries[i].Source = false, catalog.SourceTopic
		}
	}
	return entries, err
}

// brokerConfig describes the broker with an id that checkOwnID has accepted: this one, or one that stands by.
func (b *Broker) brokerConfig(name string) ([]catalog.ConfigEntry, error) {
	id, _ := strconv.ParseInt(name, 10, 32)
	if int32(id) == b.o.NodeID {
		return b.o.Catalog.BrokerConfig(), nil
	}
	return b.standbyConfig(int32(id))
}

// withSuperUsers adds to super.users whoever is one without it: the first user (bootstrap.user).
func (b *Broker) withSuperUsers(entries []catalog.ConfigEntry) []catalog.ConfigEntry {
	at := slices.IndexFunc(entries, func(e catalog.ConfigEntry) bool { return e.Name == "super.users" })
	if b.o.Logins == nil || at < 0 {
		return entries
	}
	e := &entries[at]
	for _, principal := range b.o.Logins.SuperUsers() {
		if e.Null || e.Value == "" {
			e.Value = principal
		} else {
			e.Value += ";" + principal
		}
		e.Null, e.Default, e.Source = false, false, catalog.SourceStatic
	}
	return entries
}

func (b *Broker) checkOwnID(name, or string) error {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return catalog.Refuse(catalog.ErrInvalidRequest, "Broker id must be an integer, but it is: %s", name)
	}
	if int32(id) != b.o.NodeID && !b.isStandby(int32(id)) {
		return catalog.Refuse(catalog.ErrInvalidRequest, "Unexpected broker id, expected %d%s but received %s", b.o.NodeID, or, name)
	}
	return nil
}

// configValue is null where there is no value, or where it is a secret.
func configValue(e *catalog.ConfigEntry) *string {
	if e.Null || e.Sensitive {
		return nil
	}
	return &e.Value
}

func describedConfig(req *kmsg.DescribeConfigsRequest, e *catalog.ConfigEntry) kmsg.DescribeConfigsResponseResourceConfig {
	out := kmsg.NewDescribeConfigsResponseResourceConfig()
	out.Name, out.Value = e.Name, configValue(e)
	out.ReadOnly, out.IsSensitive = e.ReadOnly, e.Sensitive
	out.Source, out.ConfigType = kmsg.ConfigSource(e.Source), kmsg.ConfigType(e.Type)
	if req.IncludeSynonyms {
		for i := range e.Synonyms {
			s := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
			s.Name, s.Source = e.Synonyms[i].Name, kmsg.ConfigSource(e.Synonyms[i].Source)
			if !e.Sensitive {
				s.Value = &e.Synonyms[i].Value
			}
			out.ConfigSynonyms = append(out.ConfigSynonyms, s)
		}
	}
	if req.IncludeDocumentation {
		out.Documentation = &e.Doc
	}
	return out
}
