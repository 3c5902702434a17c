package gate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ottla/internal/protocol/sources"
)

var mailer = sources.Source{ClientID: "mailer-*", Address: "10.0.0.1", Library: "apache-kafka-java", Version: "4.4.0"}

var (
	idempotent    = sources.Event{Kind: sources.EventProducer}
	transactional = sources.Event{Kind: sources.EventTransactional, Name: "tx"}
	resumed       = sources.Event{Kind: sources.EventResumed}
	join          = sources.Event{Kind: sources.EventJoin}
)

func wrote(topic string, records int32) sources.Event {
	return sources.Event{Kind: sources.EventBatch, Name: topic, Records: records}
}

// repeat returns the events of count producers or groups, which are numbered from first.
func repeat(from sources.Source, first, count int64, events ...sources.Event) sources.Activity {
	c := sources.ClientEvents{Source: from}
	for id := first; id < first+count; id++ {
		for _, e := range events {
			e.Producer = id
			if e.Kind == sources.EventJoin {
				e.Name = fmt.Sprintf("test-%d", id)
			}
			c.Events = append(c.Events, e)
		}
	}
	return sources.Activity{Clients: []sources.ClientEvents{c}}
}

func of(activities ...sources.Activity) Evidence { return Evidence{Activities: activities} }

var syntax = Syntax{AllowTopic: strings.Clone, AllowClientID: strings.Clone, Records: strconv.Itoa, MaxProducers: strconv.Itoa}

// numbered returns one response with count producers. A # in the client id or the topic becomes the producer's number.
func numbered(count int64, clientID, topic string, records int32) Evidence {
	var a sources.Activity
	for id := range count {
		number := strings.NewReplacer("#", fmt.Sprint(id))
		from := sources.Source{ClientID: number.Replace(clientID)}
		a.Clients = append(a.Clients, repeat(from, id, 1, idempotent, wrote(number.Replace(topic), records)).Clients...)
	}
	return of(a)
}

func five(events ...sources.Event) Evidence { return of(repeat(mailer, 0, 5, events...)) }

var (
	once = wrote("mails", 1)
	leak = five(idempotent, once)
)

type judged struct {
	rule     Rule
	evidence Evidence
	want     Verdict
	findings int
}

func TestJudge(t *testing.T) {
	elsewhere := mailer
	elsewhere.Address = "10.0.0.2"
	expectVerdicts(t, map[string]judged{
		"five":            {Rule{}, leak, Leak, 1},
		"four":            {Rule{}, of(repeat(mailer, 0, 4, idempotent, once)), Passed, 0},
		"two batches":     {Rule{}, five(idempotent, once, once), Passed, 1},
		"batch of two":    {Rule{}, five(idempotent, wrote("mails", 2)), Passed, 1},
		"strict, two":     {Rule{Strict: true}, five(idempotent, once, once), Passed, 1},
		"chosen limit":    {Rule{Records: 1, RecordsChosen: true}, five(idempotent, once, once), Passed, 0},
		"six records":     {Rule{}, five(idempotent, wrote("mails", 6)), Passed, 0},
		"allowed, two":    {Rule{AllowTopics: []string{"mails"}}, five(idempotent, once, once), Passed, 0},
		"two records":     {Rule{Records: 2}, five(idempotent, once, wrote("audit", 1)), Leak, 1},
		"never wrote":     {Rule{}, five(idempotent), Passed, 0},
		"older producers": {Rule{}, five(once), Passed, 0},
		"two addresses": {
			Rule{}, of(repeat(mailer, 0, 3, idempotent, once), repeat(elsewhere, 3, 3, idempotent, once)), Passed, 0,
		},
		"two brokers": {Rule{}, of(repeat(mailer, 0, 5, once), repeat(mailer, 0, 5, idempotent)), Leak, 1},
		"among healthy ones": {
			Rule{}, of(repeat(mailer, 0, 5, idempotent, once), repeat(mailer, 5, 99, idempotent, once, once)), Leak, 1,
		},
		"allowed topic":       {Rule{AllowTopics: []string{"ma*"}}, leak, Passed, 0},
		"another topic":       {Rule{AllowTopics: []string{"mail", "ma.ls", "("}}, leak, Leak, 1},
		"one of two topics":   {Rule{Records: 2, AllowTopics: []string{"a"}}, five(idempotent, once, wrote("a", 1)), Leak, 1},
		"allowed client id":   {Rule{AllowClientIDs: []string{"mailer-7"}}, leak, Passed, 0},
		"another client id":   {Rule{AllowClientIDs: []string{"mailer"}}, leak, Leak, 1},
		"transactional":       {Rule{}, five(transactional, once), Passed, 1},
		"strict transactions": {Rule{Strict: true}, five(transactional), Leak, 1},
		"resumed":             {Rule{Strict: true}, five(transactional, once, resumed), Passed, 0},
		"groups":              {Rule{}, five(join), Passed, 1},
		"strict groups":       {Rule{Strict: true}, five(join), Leak, 1},
		"groups joined twice": {Rule{Strict: true}, five(join, join), Passed, 0},
		"no client":           {Rule{}, of(sources.Activity{}), NoClient, 0},
		"only consumers":      {Rule{}, of(sources.Activity{Requests: 1}), Passed, 0},
		"lost events":         {Rule{}, of(sources.Activity{Requests: 1, Lost: 1}), Unchecked, 0},
		"gap":                 {Rule{}, Evidence{Gaps: []string{"restarted"}}, Unchecked, 0},
		"leak despite a gap":  {Rule{}, Evidence{leak.Activities, []string{"restarted"}}, Leak, 1},
	})
}

func TestJudgeEachTopic(t *testing.T) {
	batch := wrote("mails", 10)
	twelve := numbered(12, "app", "mails", 10)
	expectVerdicts(t, map[string]judged{
		"nine batches":                {Rule{}, numbered(9, "app", "mails", 10), Passed, 0},
		"ten batches":                 {Rule{}, numbered(10, "app", "mails", 10), Passed, 1},
		"batches with other flags":    {Rule{Strict: true, RecordsChosen: true}, twelve, Passed, 1},
		"batches on allowed topic":    {Rule{AllowTopics: []string{"mails"}}, twelve, Passed, 0},
		"at the budget":               {Rule{MaxProducers: 12}, twelve, Passed, 0},
		"above the budget":            {Rule{MaxProducers: 11}, twelve, Leak, 1},
		"budget, allowed topic":       {Rule{MaxProducers: 1, AllowTopics: []string{"mails"}}, twelve, Passed, 0},
		"budget, allowed client":      {Rule{MaxProducers: 1, AllowClientIDs: []string{"app"}}, twelve, Passed, 0},
		"budget, several clients":     {Rule{MaxProducers: 2}, numbered(3, "db#", "mails", 10), Leak, 1},
		"budget, several topics":      {Rule{MaxProducers: 1}, numbered(12, "app", "test-#", 10), Passed, 0},
		"budget, two partitions":      {Rule{MaxProducers: 5}, five(idempotent, batch, batch), Passed, 0},
		"budget, transactional":       {Rule{MaxProducers: 4}, five(transactional, batch), Leak, 1},
		"budget, ids of last run":     {Rule{MaxProducers: 4}, five(resumed, batch), Leak, 1},
		"budget, fixed ids":           {Rule{MaxProducers: 5}, five(transactional, batch, resumed, batch), Passed, 0},
		"single use in the budget":    {Rule{MaxProducers: 20}, leak, Leak, 1},
		"a topic for each test":       {Rule{Strict: true}, numbered(8, "app", "test-#", 1), Passed, 1},
		"nine attached counters":      {Rule{}, numbered(9, "app#", "mails", 1), Passed, 0},
		"ten attached counters":       {Rule{}, numbered(10, "app#", "mails", 1), Leak, 1},
		"one of them allowed":         {Rule{AllowClientIDs: []string{"app1"}}, numbered(10, "app#", "mails", 1), Leak, 1},
		"all of them allowed":         {Rule{AllowClientIDs: []string{"app*"}}, numbered(10, "app#", "mails", 1), Passed, 0},
		"separator beyond ASCII":      {Rule{}, numbered(5, "app–#", "mails", 1), Leak, 1},
		"hidden topics":               {Rule{MaxProducers: 1}, numbered(5, "app", "(hidden name #)", 10), Passed, 0},
		"small classes in the budget": {Rule{MaxProducers: 25}, numbered(25, "app", "mails", 3), Passed, 0},
		"own topics beside small ones": {Rule{}, of(
			numbered(5, "app", "test-#", 1).Activities[0],
			repeat(sources.Source{ClientID: "app"}, 5, 8, idempotent, once, once),
		), Passed, 2},
		"hidden on two brokers": {Rule{}, of(
			repeat(mailer, 0, 3, idempotent, wrote("(hidden name 1)", 1)),
			repeat(mailer, 3, 3, idempotent, wrote("(hidden name 2)", 1)),
		), Leak, 1},
	})
}

func expectVerdicts(t *testing.T, cases map[string]judged) {
	t.Helper()
	for name, c := range cases {
		got := c.rule.Judge(c.evidence)
		text := got.Text(syntax)
		if got.Verdict() != c.want || len(got.Findings) != c.findings {
			t.Errorf("%s: verdict %d, want %d with %d findings:\n%s", name, got.Verdict(), c.want, c.findings, text)
		}
		if strings.Contains(text, "No producer leak") != (c.want == Passed && c.findings == 0 && c.rule.MaxProducers > 0) {
			t.Errorf("%s: the text contradicts the verdict:\n%s", name, text)
		}
	}
}

func TestTextNamesClientAndRepair(t *testing.T) {
	got := Rule{}.Judge(of(repeat(mailer, 0, 12, idempotent, wrote("mails", 1))))
	text := got.Text(Syntax{AllowTopic: func(topic string) string { return "ALLOW " + topic }, MaxProducers: strconv.Itoa})
	want := []string{"12 producers", `"mailer-*"`, "apache-kafka-java 4.4.0", "10.0.0.1", "ALLOW mails", "new KafkaProducer"}
	if missing := slices.DeleteFunc(want, func(s string) bool { return strings.Contains(text, s) }); len(missing) > 0 {
		t.Errorf("the text lacks %q:\n%s", missing, text)
	}
}

func TestRepairFitsLibraryAndTopic(t *testing.T) {
	for _, c := range []struct{ library, clientID, topic, want string }{
		{"kafka-python", "app", "mails", `producer.send("mails"`},
		{"", "kafka-python-producer-*", "mails", "= KafkaProducer("},
		{"aiokafka", "app", "mails", "AIOKafkaProducer("},
		{"confluent-kafka-python", "rdkafka", "mails", `producer.produce("mails"`},
		{"kgo", "app", "(hidden name 1)", `DefaultProduceTopic("TOPIC")`},
		{"kgo", "app", `a"b`, `DefaultProduceTopic("TOPIC")`},
	} {
		from := sources.Source{ClientID: c.clientID, Library: c.library}
		got := Rule{}.Judge(of(repeat(from, 0, 5, idempotent, wrote(c.topic, 1))))
		if text := got.Text(syntax); !strings.Contains(text, c.want) {
			t.Errorf("%+v:\n%s", c, text)
		}
	}
}

func TestWarningNamesClientWithoutCounter(t *testing.T) {
	for clientID, want := range map[string]string{"s3-sink#": "s3-sink*", "#app": "*app", "t#x-*": "t*x-*", "生产者#": "生产者*"} {
		got := Rule{}.Judge(numbered(12, clientID, "mails", 10))
		text := got.Text(syntax)
		if !strings.Contains(text, strconv.Quote(want)+"\n") || !strings.Contains(text, `Busiest topic: "mails", with 12`) {
			t.Errorf("%s: want the client %s:\n%s", clientID, want, text)
		}
	}
}

func TestWarningsDoNotDisplaceLeak(t *testing.T) {
	e := of(repeat(mailer, 1000, 5, idempotent, wrote("mails", 1)))
	for i := range int64(findingsShown) {
		e.Activities = append(e.Activities, repeat(mailer, 10*i, 10, idempotent, wrote(fmt.Sprint("test-", i), 10)))
	}
	got := Rule{}.Judge(e)
	if text := got.Text(syntax); !strings.HasPrefix(text, "LEAK") {
		t.Error(text)
	}
}

func TestAdviceKeepsBudget(t *testing.T) {
	got := Rule{MaxProducers: 5}.Judge(numbered(12, "app", "mails", 1))
	if text := got.Text(syntax); strings.Count(text, "allow it with "+setupID) != 2 {
		t.Error(text)
	}
}
