package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// bothVersions reports whether the clients alternate between the versions of transactions.
func (o options) bothVersions() bool { return len(o.Grow) > 0 || o.Crashes() }

// oldVersions limits a client to version 1 of transactions.
func oldVersions() kgo.Opt { return kgo.MaxVersions(kversion.V3_7_0()) }

// OnBrokerWrite implements kgo.HookBrokerWrite. It detects the version of transactions that the client really uses.
func (s *session) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.AddPartitionsToTxn.Int16() {
		s.version1.Store(true)
	}
}

// countCommit counts a committed transaction that has written records.
func (l *load) countCommit(s *session) {
	if s.version1.Load() {
		l.version1.Add(1)
	} else {
		l.version2.Add(1)
	}
}

func (l *load) checkVersions() error {
	fmt.Fprintf(l.out, "the writers committed %d transactions of version 1, and %d of version 2\n", l.version1.Load(), l.version2.Load())
	if l.version1.Load() == 0 || l.version2.Load() == 0 {
		return errors.New("one version of transactions was not tested")
	}
	return nil
}
