package quota

import "time"

const (
	// Window is the time over which Kafka measures a rate with its default settings: ten whole samples of a second.
	Window = 10 * time.Second
	// HoldMax is the longest delay of a response by the quota on new producers. Clients wait 30 s for a response.
	HoldMax = 10 * time.Second

	// burst is the allowance that an idle client saves up, unless its quota has another rule.
	burst = time.Second
	// aheadMax is the largest debt, so that a gigabyte at a byte a second is not paid for in years.
	aheadMax = time.Hour
	// requestWaitMax is the longest throttle time of request_percentage, as in Kafka. A longer one would make a
	// consumer miss its heartbeats.
	requestWaitMax = time.Second
	// waitMin is the shortest wait that counts, because responses report whole milliseconds.
	waitMin = time.Millisecond
	// samples is the number of seconds in which a meter records usage: the Window, and the current second.
	samples = int64(Window/time.Second) + 1
)

// rule describes how a quota is enforced. All amounts are expressed as the time that they take at the limit.
type rule struct {
	burst   time.Duration // the allowance that an idle client saves up
	debtMax time.Duration
	waitMax time.Duration
	// forgets limits the debt to the usage of the last Window. It is for usage that cannot be rejected: a client that
	// ignores its throttle time would otherwise run up a debt that blocks all clients of the quota long after it has left.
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
		r.burst, r.debtMax = max(burst, cost(1, limit)), HoldMax // At a rate below 1, the first birth is free too.
	}
	return r
}

// cost returns the time that an amount takes at a limit.
func cost(amount, limit float64) time.Duration {
	return time.Duration(min(amount/limit*float64(time.Second), float64(aheadMax)))
}

// usage is the state of one meter: a token bucket that can be in debt.
type usage struct {
	paid   time.Time        // when all usage so far is paid for
	second int64            // of the last entry in recent, as Unix time
	recent [samples]float32 // the cost in seconds, by second modulo samples; only for a rule that forgets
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
