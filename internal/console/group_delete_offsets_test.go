package console_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestDeleteOffsetsOfRunningGroup(t *testing.T) {
	s := newSite(t)
	s.topic("orders", 1)
	s.topic("clicks", 1)
	for name, opts := range map[string][]kgo.Opt{
		"classic": {kgo.ConsumeTopics("orders")},
		"pattern": {
			kgo.ConsumeTopics("ord.*"), kgo.ConsumeRegex(), kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()),
		},
	} {
		page, remove := "/group?name="+name, "/group/delete-offsets?name="+name+"&topic="
		s.commit(name, "orders", 0)
		s.commit(name, "clicks", 0)
		s.get(page, "Type clicks", "Type orders", "not No member subscribes")
		joined, assigned := context.WithTimeout(t.Context(), time.Minute)
		onAssigned := kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { assigned() })
		s.connect(s.node.Addr(), append(opts, kgo.ConsumerGroup(name), kgo.DisableAutoCommit(), kgo.ClientID("worker"), onAssigned)...)
		<-joined.Done()
		s.await(page, "worker at ")
		s.get(page, "No member subscribes to clicks", "Type clicks", "not Type orders", "not subscribes to orders")
		s.want(http.StatusConflict, remove+"orders", form("confirm", "orders"), "subscribe to this topic")
		s.want(http.StatusBadRequest, remove+"clicks", form("confirm", "orders"), "does not match")
		s.want(http.StatusOK, remove+"clicks", form("confirm", "clicks"), "were deleted", "clicks,0,0", "not Type clicks")
		s.want(http.StatusBadRequest, remove+"clicks", form("confirm", "clicks"), "has no offsets")
	}
	s.commit("idle", "clicks", 0)
	s.want(http.StatusOK, "/group/delete-offsets?name=idle&topic=clicks", form("confirm", "clicks"), "were deleted")
}
