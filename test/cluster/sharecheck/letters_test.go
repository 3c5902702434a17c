package main

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestNeededTopicIsOpenedAgainAfterALateRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		broker, err := kfake.NewCluster(kfake.Ports(1), kfake.ListenFn(network.Listen))
		if err != nil {
			t.Fatal(err)
		}
		defer broker.Close()
		var open atomic.Bool
		broker.ControlKey(int16(kmsg.IncrementalAlterConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
			broker.KeepControl()
			open.Store(*r.(*kmsg.IncrementalAlterConfigsRequest).Resources[0].Configs[0].Value == "true")
			return r.ResponseKind(), nil, true
		})
		l := &load{admin: newClient(broker.ListenAddrs(), kgo.Dialer(network.DialContext))}
		defer l.admin.Close()
		l.needLetters.Store(true)
		var running sync.WaitGroup
		defer running.Wait()
		var ctx context.Context
		ctx, l.abort = context.WithCancelCause(t.Context())
		defer l.abort(nil)
		running.Go(func() { l.interruptLetters(ctx, rand.New(rand.NewPCG(1, 2))) })

		for _, when := range []string{"the start", "a late request has closed it"} {
			<-time.After(5 * letterPause)
			if !open.Swap(false) {
				t.Errorf("the topic is closed after %s; the load has ended with %v", when, context.Cause(ctx))
			}
		}
	})
}
