// Package survey reads everything but the records from the source of a copy: topics, offsets, groups, ACLs and quotas.
//
// It never changes the source, and never returns a cached response. The source may be short of heap because of its
// producers, so no request lists producers or transactional ids.
//
// The requests that commands also send are in client/query. This package decides what their responses prove: an error,
// or an item that may be hidden, never reads as "there is none".
package survey

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
	"ottla/internal/protocol/migrate"
)

const (
	// namesPerRequest limits the topics or groups in one request.
	namesPerRequest = 200
	// namesShownMax limits the names in one message.
	namesShownMax = 3
	// everything is the name of an item that stands for all of its kind.
	everything = "*"
)

// The values of migrate.Item.Kind.
const (
	kindTopic       = "topic"
	kindSetting     = "setting"
	kindGroup       = "group"
	kindUser        = "user"
	kindTransaction = "transaction"
)

var errNotInResponse = errors.New("missing from the source's response")

// Source is the cluster that is copied from. It is safe for concurrent use.
type Source struct {
	client        *kgo.Client
	query         *query.Client
	selection     groupSelection
	lastCommitted bool         // see LastCommitted
	hadNoUsers    *atomic.Bool // at the latest listing; a pointer, because a Source is copied
	wasAlone      *atomic.Bool // the latest CatchUp found one broker, which was the controller
}

// New returns the Source that client connects to. The caller closes client.
func New(client *kgo.Client) *Source {
	return &Source{client: client, query: query.On(client), hadNoUsers: new(atomic.Bool), wasAlone: new(atomic.Bool)}
}

// Cluster is the identity of a source, with the sorted names of the topics that its user may describe.
type Cluster struct {
	ID       string
	Topics   []string // without the internal ones
	Internal []string
}

// Cluster describes the source. It rejects Kafka before 2.3.
func (s *Source) Cluster(ctx context.Context) (Cluster, error) {
	found, err := s.query.Cluster(ctx)
	if err != nil {
		return Cluster{}, Explain(err)
	}
	if found.Version < metadataOfKafka23 {
		return Cluster{}, errors.New("the source is older than Kafka 2.3; upgrade it, or copy with MirrorMaker 2")
	}
	out := Cluster{ID: found.ID}
	for _, t := range found.Topics {
		if t.Internal {
			out.Internal = append(out.Internal, t.Name)
		} else {
			out.Topics = append(out.Topics, t.Name)
		}
	}
	return out, nil
}

// items is a list for the user.
type items []migrate.Item

func (l *items) add(kind, name, reason string) {
	*l = append(*l, migrate.Item{Kind: kind, Name: name, Reason: reason})
}

// some lists the first names, and counts the others.
func some(names []string) string {
	if more := len(names) - namesShownMax; more > 0 {
		names = append(names[:namesShownMax:namesShownMax], fmt.Sprint(more, " more"))
	}
	return phrase.List(names)
}
