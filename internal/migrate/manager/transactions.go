package manager

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"ottla/internal/protocol/migrate"
)

// A copy cannot pass an open transaction, so the offsets of a standby wait for it (holdback.go). That is no fault while
// the transaction is within its timeout. The source aborts it at its own timeout, which only a list of transactional
// ids would reveal, and a survey requests none. So a transaction counts as hanging after the longest timeout that the
// source allows.

const (
	transactionMaxKey = "transaction.max.timeout.ms"
	// assumedTimeout applies if the source does not report that setting. It is the default of Java's producer.
	assumedTimeout = time.Minute
	// timeoutReadInterval is the time for which a link uses the setting before it reads it again.
	timeoutReadInterval = 5 * time.Minute
)

// cachedTimeout is the longest timeout of a source's transactions, as of the time read.
type cachedTimeout struct {
	value time.Duration
	read  time.Time
}

// transactionTimeout returns how long a transaction may be open on the source. It sends a request only if one is open.
func (l *link) transactionTimeout(ctx context.Context, goals map[string]goal) time.Duration {
	isOpen := slices.ContainsFunc(slices.Collect(maps.Values(goals)), func(g goal) bool { return g.unstable })
	if !isOpen || time.Since(l.transactionMax.read) < timeoutReadInterval {
		return l.transactionMax.value
	}
	l.transactionMax.read = time.Now()
	settings, err := query(ctx, l.survey.BrokerSettings, []string{transactionMaxKey})
	if err != nil {
		return l.transactionMax.value
	}
	l.transactionMax.value = 0
	for _, text := range settings[transactionMaxKey] {
		if ms, err := strconv.ParseInt(text, 10, 32); err == nil {
			l.transactionMax.value = max(l.transactionMax.value, time.Duration(ms)*time.Millisecond)
		}
	}
	return l.transactionMax.value
}

// transactionWait tracks the transactions for which a holdback waits.
type transactionWait struct {
	timeout time.Duration // 0 if it is unknown
	open    map[partitionID]openTransaction
	excused time.Time // when the snapshot was last seen to wait only for transactions within the timeout
}

// openTransaction is the oldest one of a partition of the source.
type openTransaction struct {
	offset int64     // the last stable offset
	seen   time.Time // when it was first reported
}

// observe applies the reports for a snapshot that is not released.
func (w *transactionWait) observe(s *snapshot, byName map[string]topicCopy, r reports) {
	timeout := w.timeout
	if timeout == 0 {
		timeout = assumedTimeout
	}
	if w.open == nil {
		w.open = map[partitionID]openTransaction{}
	}
	transactions := 0
	others := 0
	for name, g := range s.goals {
		c := byName[name]
		if problem, _ := g.problem(c, r); problem == "" {
			continue
		}
		if c.Topic == nil || c.State != migrate.Copying {
			others++
			continue
		}
		for i, end := range g.ends {
			id := partitionID{c.ID, int32(i)}
			p := r.partitions[id]
			if c.hasReached(p, end) {
				continue
			}
			if !isAtOpenTransaction(p) {
				others++
				continue
			}
			// A higher last stable offset belongs to another transaction, whose time starts now.
			if t, found := w.open[id]; !found || t.offset < p.SourceStable {
				w.open[id] = openTransaction{p.SourceStable, time.Now()}
			}
			if time.Since(w.open[id].seen) < timeout {
				transactions++
			} else {
				others++
			}
		}
	}
	// One obstacle of another kind is enough to make the wait an omission.
	if transactions > 0 && others == 0 {
		w.excused = time.Now()
	}
}

// isAtOpenTransaction reports whether a healthy copy has all that its source will serve until a transaction ends.
func isAtOpenTransaction(p migrate.Progress) bool {
	healthy := p.Loaded && p.Problem == "" && time.Since(p.Contact) < staleAfter
	return healthy && p.End >= p.SourceStable && p.SourceStable < p.SourceEnd
}

// noteExcused keeps the standby from claiming a later time than that of the offsets which have long waited for a
// transaction. Without an omission, nothing else would show their age.
func (r *round) noteExcused(plan offsetsPlan) {
	for _, g := range plan {
		if g.held.lasting && g.held.excused {
			r.excused = append(r.excused, g.asOf.UTC())
		}
	}
}
