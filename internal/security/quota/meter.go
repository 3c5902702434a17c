package quota

import "time"

const (
	// Window is the period over which Kafka measures a client's rate by default: ten complete one-second samples.
	Window = 10 * time.Second
	// HoldMax is the longest that the producer_birth_rate quota delays a response. It is well below the 30 s after
	// which clients time out by default. The quota cannot reject a first batch instead, because the next one may be on
	// its way, and records would be reordered. Withholding producer ids would make records time out in the client.
	HoldMax = 10 * time.Second

	// burst is how much unused quota an idle client can save up: one second's worth. ruleOf overrides it for some
	// quotas.
	burst = time.Second
	// aheadMax caps how long a client must wait to make up for exceeding its quota. Without it, sending a gigabyte
	// under a limit of one byte a second would block the client for years.
	aheadMax = time.Hour
	// requestWaitMax is the longest throttle time of request_percentage, as in Kafka. A longer one would make a
	// consumer miss its heartbeats.
	requestWaitMax = time.Second
	// waitMin is the shortest throttle time. Shorter waits are ignored, because responses report whole milliseconds.
	waitMin = time.Millisecond
	// samples is the number of one-second usage samples in a meter: one for each second of Window, plus one for the
	// current second.
	samples = int64(Window/time.Second) + 1
)

// rule describes how a quota is enforced. An amount of usage is expressed as a duration: the amount divided by the
// allowed rate.
type rule struct {
	burst   time.Duration // how much unused quota an idle client can save up
	debtMax time.Duration
	waitMax time.Duration
	// If forgets is set, usage older than Window no longer counts against the quota. It is set for quotas that cannot
	// reject requests. Otherwise a client that ignores its throttle time could exceed such a quota so far that other
	// clients which share it would be throttled long after that client has left.
	forgets bool
}

func ruleOf(key string, limit float64) rule {
	r := rule{burst: burst, debtMax: aheadMax, waitMax: aheadMax}
	switch key {
	case ProducerBytes:
		r.forgets = true
	case RequestTime:
		r.forgets = true
		r.waitMax = requestWaitMax
	case Connections:
		r.burst = Window
	case Mutations:
		r.burst = Window + time.Second // the size of Kafka's token bucket
	case Births, BirthsTrial:
		// The burst covers at least one new producer, even at a rate below one a second.
		r.burst = max(burst, cost(1, limit))
		r.debtMax = HoldMax
	}
	return r
}

// cost converts an amount of usage to the time that it takes at the allowed rate.
func cost(amount, limit float64) time.Duration {
	return time.Duration(min(amount/limit*float64(time.Second), float64(aheadMax)))
}

// usage is the state of one meter: a token bucket that can be in debt.
type usage struct {
	paid   time.Time // the instant at which the client is within its quota again
	second int64     // Unix time of the newest sample in recent
	// recent is a ring buffer with the usage of each of the last seconds, divided by the allowed rate. It is used only
	// if rule.forgets is set.
	recent [samples]float32
}

// debt returns how long the client must wait to be within its quota again. The result is negative if the client has
// unused quota.
func (u *usage) debt(r rule, now time.Time) time.Duration {
	debt := min(max(u.paid.Sub(now), -r.burst), r.debtMax)
	if !r.forgets {
		return debt
	}
	// The samples of the seconds since the last call are from an earlier turn of the ring, so they are cleared.
	for s := max(u.second, now.Unix()-samples) + 1; s <= now.Unix(); s++ {
		u.recent[s%samples] = 0
	}
	u.second = max(u.second, now.Unix())
	seconds := 0.0
	for _, s := range u.recent {
		seconds += float64(s)
	}
	if recent := cost(seconds, 1); debt > recent {
		return recent - r.burst // count only the usage within Window, as if the client had been idle before
	}
	return debt
}

// charge records additional usage, and returns how long the client must now wait to be within its quota again.
func (u *usage) charge(r rule, cost time.Duration, now time.Time) time.Duration {
	debt := min(u.debt(r, now)+cost, r.debtMax)
	u.paid = now.Add(debt)
	if r.forgets {
		u.recent[u.second%samples] += float32(cost.Seconds())
	}
	return debt
}
