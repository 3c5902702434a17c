package quota

import "time"

const (
	// Window is the time over which Kafka measures a rate with its default settings: ten whole samples of a second.
	Window = 10 * time.Second
	// HoldMax is the longest delay of a response by the quota on new producers. Clients wait 30 s for a response.
	HoldMax = 10 * time.Second

	// burst is the default allowance that an idle client saves up. ruleOf overrides it for some quotas.
	burst = time.Second
	// aheadMax caps the debt, so that sending a gigabyte under a limit of one byte a second does not block a client for
	// years.
	aheadMax = time.Hour
	// requestWaitMax is the longest throttle time of request_percentage, as in Kafka. A longer one would make a
	// consumer miss its heartbeats.
	requestWaitMax = time.Second
	// waitMin is the shortest throttle time. Shorter waits are ignored, because responses report whole milliseconds.
	waitMin = time.Millisecond
	// samples is the number of seconds in which a meter records usage: the Window, and the current second.
	samples = int64(Window/time.Second) + 1
)

// rule describes how a quota is enforced. An amount of usage is expressed as a duration: the amount divided by the
// allowed rate.
type rule struct {
	burst   time.Duration // the allowance that an idle client saves up
	debtMax time.Duration
	waitMax time.Duration
	// forgets limits the debt to the usage of the last Window. It is for usage that cannot be rejected: a client that
	// ignores its throttle time would otherwise run up a debt that blocks all clients of the quota long after it has
	// left.
	forgets bool
}

func ruleOf(key string, limit float64) rule {
	r := rule{burst: burst, debtMax: aheadMax, waitMax: aheadMax}
	switch key {
	case ProducerBytes:
		r.forgets = true
	case RequestTime:
		r.forgets, r.waitMax = true, requestWaitMax
	case Connections:
		r.burst = Window
	case Mutations:
		r.burst = Window + time.Second // the size of Kafka's token bucket
	case Births, BirthsTrial:
		// The burst covers at least one new producer, even at a rate below one a second.
		r.burst, r.debtMax = max(burst, cost(1, limit)), HoldMax
	}
	return r
}

// cost converts an amount of usage to the time that it takes at the allowed rate.
func cost(amount, limit float64) time.Duration {
	return time.Duration(min(amount/limit*float64(time.Second), float64(aheadMax)))
}

// usage is the state of one meter: a token bucket that can be in debt.
type usage struct {
	paid   time.Time        // when the debt reaches zero
	second int64            // Unix time of the newest sample in recent
	recent [samples]float32 // ring buffer of each second's cost, in seconds; used only if rule.forgets is set
}

// debt returns how long it takes until the usage is within the limit again. It is negative if allowance is left.
func (u *usage) debt(r rule, now time.Time) time.Duration {
	debt := min(max(u.paid.Sub(now), -r.burst), r.debtMax)
	if !r.forgets {
		return debt
	}
	for s := max(u.second, now.Unix()-samples) + 1; s <= now.Unix(); s++ {
		u.recent[s%samples] = 0
	}
	u.second = max(u.second, now.Unix())
	seconds := 0.0
	for _, s := range u.recent {
		seconds += float64(s)
	}
	if recent := cost(seconds, 1); debt > recent {
		return recent - r.burst // as if the client had been idle before the window
	}
	return debt
}

// charge adds a cost, and returns the new debt.
func (u *usage) charge(r rule, cost time.Duration, now time.Time) time.Duration {
	debt := min(u.debt(r, now)+cost, r.debtMax)
	u.paid = now.Add(debt)
	if r.forgets {
		u.recent[u.second%samples] += float32(cost.Seconds())
	}
	return debt
}
