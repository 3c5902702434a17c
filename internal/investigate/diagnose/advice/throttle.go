package advice

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ottla/internal/base/clients"
	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// The number of new producers per second that a leak still creates under a connection quota and under a request quota.
// The values were measured and rounded up.
const (
	leftByConnections = 1
	leftByRequests    = 5
)

const (
	// leftAtAddress is the measured value of leftByConnections.
	leftAtAddress = 0.4
	// entitiesSpelled is the maximum number of addresses that get separate commands. More share a loop.
	entitiesSpelled = 3
)

// throttle returns the remedies that slow a leak until it is repaired. The most effective comes first, unless another
// covers as much of the leak and spares other clients.
func (t *treatment) throttle() (out []Remedy) {
	leaks := slices.DeleteFunc(t.active(), func(l leaker) bool {
		return l.unsure() || l.kind == evidence.ConsumerGroups
	})
	switch {
	case len(leaks) == 0:
		return nil
	case t.Scan.Cluster.Vendor == evidence.VendorOttla:
		return t.birthQuotas(leaks)
	case t.Scan.Cluster.Vendor == evidence.VendorRedpanda:
		return []Remedy{t.setRedpanda("kafka_connection_rate_limit", 20, t.look(), Remedy{
			ID:     "R2-connections",
			Kind:   kindThrottle,
			Title:  "Slow down new connections to each broker.",
			Effect: "How much that slows a leak on Redpanda was not measured.",
			Risk:   "The limit affects every client. List the addresses that must not wait in kafka_connection_rate_limit_overrides.",
		})}
	case !t.isKafka(), t.place.Provided():
		return nil // The user cannot set Kafka quotas on this cluster.
	}
	connections, byAddress := t.limitConnections(fasterThan(leaks, leftByConnections))
	requests, byName := t.limitRequests(fasterThan(leaks, leftByRequests))
	if len(byAddress.entities) == 0 {
		return slices.Concat(connections, requests) // There is no reach to compare.
	}
	switch {
	case byAddress.narrowerThan(&byName):
		return connections // The request quota would slow every request of healthy clients.
	case byName.narrowerThan(&byAddress), byName.covered > byAddress.covered && len(byName.others) == 0:
		return slices.Concat(requests, connections)
	}
	return slices.Concat(connections, requests)
}

// fasterThan returns the leaks that create more than perSecond producers a second, or whose rate is unknown. A throttle
// that allows perSecond would not affect the others.
func fasterThan(leaks []leaker, perSecond float64) []leaker {
	return slices.DeleteFunc(slices.Clone(leaks), func(l leaker) bool {
		return l.topic != nil && l.topic.BirthsPerSecond > 0 && l.topic.BirthsPerSecond <= perSecond
	})
}

// quotas returns r with the commands that set the quota key to 1 for each entity. The function configs builds a
// kafka-configs.sh command line.
func (t *treatment) quotas(configs func(string) string, entities []string, key string, r Remedy) []Remedy {
	r.Undo = comments(printedBefore)
	for _, entity := range entities {
		show := configs("--describe" + entity)
		r.Command = lines(r.Command, show, configs("--alter"+entity+" --add-config "+key+"=1"))
		r.Undo = lines(r.Undo, configs("--alter"+entity+" --delete-config "+key))
		r.Check = lines(r.Check, show+" | grep "+key)
	}
	r.Check = lines(r.Check, comments("The rate of new producers falls within a minute:")+t.look())
	return []Remedy{r}
}

// birthsByAddress returns a leak's addresses, the busiest first, and the new producers a second of each. The rates are
// 0 if they are unknown.
func (l *leaker) birthsByAddress() (addresses []string, perSecond map[string]float64) {
	addresses, _ = l.creatingAddresses()
	perSecond = map[string]float64{}
	for _, w := range l.culprits.Writers {
		if l.topic != nil {
			perSecond[w.Address] += l.topic.BirthsPerSecond * calc.Share{Part: w.Births, Whole: l.culprits.Births}.Of()
		}
	}
	slices.SortStableFunc(addresses, func(a, b string) int { return cmp.Compare(perSecond[b], perSecond[a]) })
	return addresses, perSecond
}

// fastAddresses returns the addresses of a leak that a connection quota would slow.
func (l *leaker) fastAddresses() (out []entity) {
	addresses, perSecond := l.birthsByAddress()
	if len(addresses) == 0 && l.address != "" {
		return []entity{{address: l.address}}
	}
	rateKnown := l.topic != nil && l.topic.BirthsPerSecond > 0
	for _, address := range addresses[:min(len(addresses), suspect.AddressesMax)] {
		if !rateKnown || perSecond[address] > leftByConnections {
			out = append(out, entity{address: address})
		}
	}
	return out
}

func (t *treatment) limitConnections(leaks []leaker) ([]Remedy, reach) {
	if t.Version.AllBelow(2, 8) || len(leaks) == 0 { // KIP-612 added quotas for addresses in 2.8
		return nil, reach{}
	}
	const ip = " --entity-type ips --entity-name"
	const key = "connection_creation_rate"
	r := Remedy{
		ID:   "R2-connections",
		Kind: kindThrottle,
		Risk: "Every client at that address is delayed when it connects, including ottla. Behind a NAT, that can be many clients.",
		Why:  "On Kafka 4.3.1, this reduced 18 new producers a second to 0.4. The quota does not slow a client that keeps its connections.",
	}
	title := func(names []string, where string) string {
		s := "Slow the leak of " + phrase.List(names) + " to one new connection a second for " + where + "."
		if !t.Version.Known() || t.Version.SomeBelow(2, 8) {
			s += " This needs Kafka 2.8."
		}
		return s
	}
	reached := t.reachOf(leaks, (*leaker).fastAddresses)
	if len(reached.entities) == 0 {
		l := &leaks[0]
		if addresses, _ := l.creatingAddresses(); len(addresses) > 0 {
			return nil, reached // See R0-connections.
		}
		r.Title = title([]string{l.name}, "each address")
		r.Effect = phrase.Prose("To cover the whole leak, repeat this for every address of the application.",
			t.spares(forecast.SumParts(l.parts, "").BytesPerSecond))
		address := unknown("ADDRESS", "IP address of the application")
		return t.quotas(t.Configs, []string{ip + " " + address}, key, r), reached
	}
	var words []string
	for _, e := range reached.entities {
		words = append(words, value(e.address))
	}
	r.Title = title(reached.leaks, "each address")
	r.Risk = phrase.Prose(r.Risk, t.alsoAffected(&reached))
	left, growth := leftByAddresses(leaks)
	remains := ""
	if left > 0 {
		remains = "About " + phrase.Number(left) + " new producers a second remain, because the limit is per address."
	}
	r.Effect = phrase.Prose(reached.coverage(), remains, t.spares(reached.growth-growth))
	if len(words) <= entitiesSpelled {
		for i := range words {
			words[i] = ip + words[i]
		}
		return t.quotas(t.Configs, words, key, r), reached
	}
	r.Title = title(reached.leaks, fmt.Sprintf("each of %d addresses", len(words)))
	each := func(arguments string) string {
		var list string
		for _, e := range reached.entities {
			list += " " + phrase.ShellWordASCII(e.address)
		}
		return "for ip in" + list + "; do " + t.Configs("--alter"+ip+` "$ip" `+arguments) + "; done"
	}
	show := t.Configs("--describe --entity-type ips")
	r.Command = lines(show, each("--add-config "+key+"=1"))
	r.Undo = lines(comments(printedBefore), each("--delete-config "+key))
	r.Check = lines(show+" | grep "+key, comments("The rate of new producers falls within a minute:")+t.look())
	return []Remedy{r}, reached
}

// leftByAddresses returns the new producers a second that leaks with several addresses still create under a connection
// quota, and the growth in bytes a second that the limited addresses still cause.
func leftByAddresses(leaks []leaker) (perSecond, growth float64) {
	for i := range leaks {
		l := &leaks[i]
		limited := l.fastAddresses()
		if len(limited) < 2 || l.topic == nil || l.topic.BirthsPerSecond <= 0 {
			continue
		}
		part, _ := l.coveredBy(limited)
		left := leftAtAddress * float64(len(limited))
		perSecond += left + (1-part)*l.topic.BirthsPerSecond
		growth += left / l.topic.BirthsPerSecond * forecast.SumParts(l.parts, "").BytesPerSecond
	}
	return perSecond, growth
}

// requestEntities returns the narrowest entities for a request quota that cover a leak: the user with the client id,
// or else the one of them that is usable.
func (l *leaker) requestEntities() (out []entity) {
	if len(l.culprits.Apps) == 0 {
		e := entity{principal: l.user(l.principal)}
		if clients.Exact(l.client) { // Kafka's quotas cannot match a pattern such as job-*.
			e.id = l.client
		}
		return withEntity(nil, e)
	}
	for _, b := range l.culprits.Apps {
		stable := b.HasStableIDs()
		for _, w := range suspect.CulpritsIn(b).Writers {
			e := entity{principal: l.user(w.Principal)}
			if stable {
				e.id = w.ID
			}
			out = withEntity(out, e)
		}
	}
	return out[:min(len(out), suspect.AddressesMax)]
}

// user returns the principal by which a quota can select a client of the leak, or "". observed is the principal of the
// client's requests. If those do not show one, the ACLs may.
func (l *leaker) user(observed string) string {
	principal := suspect.OwnPrincipal(cmp.Or(observed, l.principal))
	if !strings.HasPrefix(principal, "User:") {
		return ""
	}
	return principal
}

// withEntity appends e unless it is empty or already present.
func withEntity(entities []entity, e entity) []entity {
	if e.principal+e.id == "" || slices.Contains(entities, e) {
		return entities
	}
	return append(entities, e)
}

func (t *treatment) limitRequests(leaks []leaker) ([]Remedy, reach) {
	reached := t.reachOf(leaks, (*leaker).requestEntities)
	if len(reached.entities) == 0 {
		return nil, reached
	}
	var entities []string
	for _, e := range reached.entities {
		s := ""
		if e.principal != "" {
			s = " --entity-type users --entity-name" + value(strings.TrimPrefix(e.principal, "User:"))
		}
		if e.id != "" {
			s += " --entity-type clients --entity-name" + value(e.id)
		}
		entities = append(entities, s)
	}
	configs := t.Configs
	if t.Version.SomeBelow(2, 6) { // Before 2.6, quotas must be set in ZooKeeper, with Kafka's own script.
		configs = func(arguments string) string {
			return "kafka-configs.sh --zookeeper " + unknown("ZOOKEEPER", "HOST:2181 of a ZooKeeper") + " " + arguments
		}
	}
	return t.quotas(configs, entities, "request_percentage", Remedy{
		ID:     "R2-requests",
		Kind:   kindThrottle,
		Title:  "Slow the leak of " + phrase.List(reached.leaks) + " with a request quota of 1 % of a broker thread.",
		Effect: phrase.Prose(reached.coverage(), t.spares(0.85*reached.growth)),
		Risk:   phrase.Prose("The quota slows every request of this user or client id.", t.alsoAffected(&reached)),
		Why:    "On Kafka 4.3.1, this reduced 27 new producers a second to 4, and 40 to 12 for a client that creates them concurrently.",
	}), reached
}

// birthEntities returns the entities for Ottla's quota on new producers. That is the user, which outlasts a change of
// the client id. The client id is used if there is no user, or in addition if that spares other clients of the user.
func (t *treatment) birthEntities(l *leaker) []entity {
	writers := l.culprits.Writers
	if len(writers) == 0 {
		writers = []*suspect.Writer{{ID: l.client, Folded: clients.Fold(l.client)}}
	}
	var wide, narrow []entity
	for _, w := range writers {
		e := entity{principal: l.user(w.Principal), folded: true}
		if e.principal != "" {
			wide = withEntity(wide, e)
		}
		// Other applications share a default client id, so that is used only together with a user.
		if w.OwnID() != "" || e.principal != "" {
			e.id = w.Folded
		}
		if e.principal == "" {
			wide = withEntity(wide, e)
		}
		narrow = withEntity(narrow, e)
	}
	if len(t.bystanders(narrow)) < len(t.bystanders(wide)) {
		return narrow
	}
	return wide
}

// birthQuotas returns the remedies that set Ottla's quota on new producers. The first is a dry run, which only shows
// the clients that the quota would delay.
func (t *treatment) birthQuotas(leaks []leaker) (out []Remedy) {
	reached := t.reachOf(leaks, t.birthEntities)
	var entities []string
	for _, e := range reached.entities {
		s := ""
		if e.principal != "" {
			s = " --user" + value(strings.TrimPrefix(e.principal, "User:"))
		}
		if e.id != "" {
			s += " --client-id" + value(e.id)
		}
		entities = append(entities, s)
	}
	top := "ottla producers top" + t.connection()
	quota := func(entities []string, key string, r Remedy) Remedy {
		r.Kind = kindThrottle
		r.Check = top
		for _, e := range entities {
			r.Command = lines(r.Command, "ottla quota set"+t.connection()+e+" "+key+"=1")
			r.Undo = lines(r.Undo, "ottla quota delete"+t.connection()+e+" "+key)
		}
		return r
	}
	tried := entities
	affected := "Every client with this user or client id may wait up to 10 seconds on its first write to a partition. " +
		t.alsoAffected(&reached)
	enforce := "To enforce it, set producer_birth_rate instead."
	// Without a name for the application, the trial covers all client ids, and shows which to limit.
	if tried == nil {
		tried = []string{" --default client-id"}
		enforce = "Enforce it only for a user or client id that no other application shares: a quota on a default id, such as rdkafka or producer-*, also delays every other application that sets none."
	}
	trial := quota(tried, "producer_birth_rate_trial", Remedy{
		ID:       "R2-quota-trial",
		Priority: Next,
		Title:    "Try a quota of one new producer a second. A trial delays no client.",
		Effect:   "The TRIAL column shows which clients the quota would delay. " + enforce,
	})
	trial.Command = lines(trial.Command, top)
	if entities == nil {
		return []Remedy{trial}
	}
	if len(t.Scan.Brokers) > 1 {
		affected += " Each broker applies the quota separately."
	}
	return []Remedy{trial, quota(entities, "producer_birth_rate", Remedy{
		ID:     "R2-quota",
		Title:  "Slow the leak of " + phrase.List(reached.leaks) + " to one new producer a second.",
		Effect: reached.coverage(),
		Risk:   affected + " Run the trial first.",
	})}
}
