package main

// introduction is a format string. It takes the name of the data file, and the numbers of passed, failed and skipped
// checks.
const introduction = `<!-- Generated from %[1]s; do not edit. The wording is in test/compat/report/text.go: go run ./test/compat/report -->
# Compatibility

Use this page to see whether your Kafka client, tool or framework has been tested with Ottla. It reports one run of
unmodified third-party software against a single broker. [%[1]s](%[1]s) has the details of each row, and
the reason for each check that was left out.

- Result: **%[2]d checks passed, %[3]d failed, %[4]d were left out**
`

// sections lists the known groups of checks, in the order in which the report shows them. Unknown groups come after
// them.
var sections = []section{
	{"clients", "Clients", `Each client runs with its default settings. A scenario that its row does not name was not tested with that client.

- **produce**: it writes records while the broker is killed and restarted. Every record is read back and compared.
- **assign**: it reads partitions that are assigned to it directly, without a group.
- **group**: three group members read while records are written. One member is added, one is killed, one is
  restarted, and the broker is killed. Every record must arrive, and none before an acknowledged commit may arrive
  again.
- **KIP-848**: the group scenario with the newer consumer group protocol.
- **transactions**: it copies a topic in transactions, with its offsets, while it and the broker are killed. Each record
  must be copied exactly once.
- **login**: it logs in to a secured broker with passwords, tokens or certificates. The broker must deny requests that
  no ACL allows.
- **codecs**: it writes with every compression codec, and the other clients with this scenario read the records.`,
		clientTable},
	{
		"tools", "Apache Kafka's command-line tools",
		"The tests run the Java class behind each script, and check its output and exit code.", toolTable,
	},
	{
		"ecosystem", "Frameworks and connectors",
		`Most of these scenarios kill and restart the application and the broker, then check that every record arrived. In the
rows marked "least rights", the application has only the ACLs that the security guide gives it.`,
		plainTable("Software"),
	},
	{
		"suites", "Test suites of client libraries",
		"These are the libraries' own tests, as their source packages ship them.\n" +
			"Those of kfake are written for a fake broker, which\n[an adapter](../../test/compat/suites/kfake/kfake.go.in) replaces.",
		plainTable("Suite"),
	},
	{
		"investigation", "Leak investigation",
		"The tests cause leaks on Apache Kafka from version 2.3, find them, and run the remedies that the report suggests.",
		sumTable,
	},
	{"broker", "The broker itself", "These checks cover restarts, a clean shutdown, and transactions under kills.", sumTable},
}

// scenarios maps prefixes of check names to the short scenario names that the "Clients" section explains.
var scenarios = []struct{ name, begins string }{
	{"produce", "produces, also after kill"},
	{"assign", "reads by assignment"},
	{"group", "reads in a group"},
	{"transactions", "copies a topic exactly once"},
	{"login", "logs in to a secured broker"},
	{"codecs", "every codec"},
}

// languages maps each client in test/compat/clients to its programming language.
var languages = map[string]string{
	"kcat":                          "C",
	"confluent-kafka-go":            "Go",
	"franz-go":                      "Go",
	"kafka-go":                      "Go",
	"sarama":                        "Go",
	"java-2.8":                      "Java",
	"java-3.9":                      "Java",
	"java-4.3":                      "Java",
	"java-4.4":                      "Java",
	"confluentinc-kafka-javascript": "Node.js",
	"kafkajs":                       "Node.js",
	"node-rdkafka":                  "Node.js",
	"platformatic-kafka":            "Node.js",
	"aiokafka":                      "Python",
	"confluent-kafka":               "Python",
	"kafka-python":                  "Python",
	"rdkafka":                       "Rust",
	"rskafka":                       "Rust",
}

const repeat = `
## Repeat the run

Run these commands in a clone of the repository. They need Java, Maven, Node.js, Python and Rust, and download the
other software. The first tests the clients and tools, and writes its report to
` + "`test/compat/.cache/compatibility.md`" +
	`. The second runs everything, takes hours, and rewrites this page and its data file.

` + "```sh ci\nmake compat\n```\n\n```sh needs=time\nmake compat-all\n```\n"
