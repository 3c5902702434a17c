package cli

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/client/query"
)

var (
	// keyValue matches the first KEY=[...] or KEY=VALUE in a comma-separated list.
	keyValue = regexp.MustCompile(`^\s*([^=,]+?)\s*=\s*(?:\[(.*?)\]|([^,\[]*))\s*(?:,|$)`)
	// credential matches the text in the brackets of SCRAM-SHA-256=[...]. The password may contain commas.
	credential = regexp.MustCompile(`^(?:iterations=(-?\d+),)?password=(.+)$`)
)

// scriptSetting is one KEY=VALUE pair from --add-config.
type scriptSetting struct{ key, value string }

// scriptSettings parses the --add-config flag of kafka-configs.sh. Errors omit values, which may be passwords.
func scriptSettings(texts []string) (out []scriptSetting, err error) {
	for _, text := range texts {
		for text != "" {
			found := keyValue.FindStringSubmatch(text)
			if found == nil {
				return nil, errors.New("--add-config: want KEY=VALUE pairs separated by commas; put a value that contains commas in brackets: KEY=[A,B]")
			}
			if strings.ContainsAny(found[2]+found[3], "[]") {
				return nil, errors.New("--add-config: Kafka's script would drop the brackets inside a value; to keep them, use `ottla topic`, `ottla broker` or `ottla user`")
			}
			text = text[len(found[0]):]
			out = append(out, scriptSetting{found[1], strings.TrimSpace(found[2] + found[3])})
		}
	}
	return out, nil
}

// kafkaIterations is the default SCRAM iteration count of kafka-configs.sh.
const kafkaIterations = 4096

// credentials converts --add-config and --delete-config to SCRAM credential changes. Errors omit the values.
func credentials(
	user string, set []scriptSetting, unset []string,
) (upserts []kadm.UpsertSCRAM, deletions []kadm.DeleteSCRAM, err error) {
	for _, s := range set {
		m, err := mechanismOf("--add-config", s.key)
		if err != nil {
			return nil, nil, err
		}
		value := credential.FindStringSubmatch(s.value)
		if value == nil {
			return nil, nil, fmt.Errorf("--add-config %s: want [iterations=N,password=PASSWORD]", m)
		}
		iterations, err := strconv.ParseInt(value[1], 10, 32)
		if value[1] == "" || iterations == -1 {
			iterations = kafkaIterations
			err = nil
		}
		if err != nil || iterations < kafkaIterations || iterations > query.ScramIterations {
			return nil, nil, fmt.Errorf("--add-config %s: iterations: want %d to %d",
				m, kafkaIterations, query.ScramIterations)
		}
		upserts = append(upserts, kadm.UpsertSCRAM{
			User:       user,
			Mechanism:  m,
			Iterations: int32(iterations),
			Password:   value[2],
		})
	}
	for _, name := range unset {
		m, err := mechanismOf("--delete-config", strings.TrimSpace(name))
		if err != nil {
			return nil, nil, err
		}
		deletions = append(deletions, kadm.DeleteSCRAM{User: user, Mechanism: m})
	}
	return upserts, deletions, nil
}

func mechanismOf(flag, name string) (kadm.ScramMechanism, error) {
	for _, m := range query.Mechanisms() {
		if m.String() == name {
			return m, nil
		}
	}
	return 0, fmt.Errorf("%s %q: only %s are allowed when changing passwords; change quotas in a separate command",
		flag, name, strings.Join(mechanismNames(), " and "))
}
