package query

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
)

// keepingsBatch is the maximum number of topics in one request for their retention.
const keepingsBatch = 1000

// Keeping holds the settings that decide which records a topic keeps. A negative limit means none.
type Keeping struct {
	Policy string `json:"cleanup_policy"`
	Millis int64  `json:"ms"`
	Bytes  int64  `json:"bytes"` // for each partition
}

// String returns a short phrase for a list, such as "7 days or 1 GiB per partition".
func (k *Keeping) String() string {
	var limits []string
	deletes := strings.Contains(k.Policy, "delete")
	if deletes && k.Millis >= 0 {
		millis := strconv.FormatInt(k.Millis, 10)
		limits = append(limits, cmp.Or(phrase.Setting("retention.ms", millis), millis+" ms"))
	}
	if deletes && k.Bytes >= 0 {
		limits = append(limits, phrase.Bytes(float64(k.Bytes))+" per partition")
	}
	text := strings.Join(limits, " or ")
	switch {
	case !strings.Contains(k.Policy, "compact"):
		return cmp.Or(text, "no limit")
	case text == "":
		return "compacted"
	}
	return text + ", compacted"
}

// Keepings returns the retention of distinct topics. It omits those whose settings cannot be read, which needs
// DESCRIBE_CONFIGS, and returns the first of their errors.
func (c *Client) Keepings(ctx context.Context, topics []string) (out map[string]*Keeping, failure error) {
	keys := []string{"cleanup.policy", "retention.ms", "retention.bytes"}
	out = map[string]*Keeping{}
	for batch := range slices.Chunk(topics, keepingsBatch) {
		configs, errs, err := describeConfigs(ctx, c.raw, kmsg.ConfigResourceTypeTopic, batch, keys)
		if err != nil {
			return out, err
		}
		for _, topic := range batch {
			k, err := keepingOf(configs[topic])
			err = cmp.Or(errs[topic], err)
			if err != nil {
				failure = cmp.Or[error](failure, &TopicError{topic, err})
				continue
			}
			out[topic] = k
		}
	}
	return out, failure
}

func keepingOf(configs []Config) (*Keeping, error) {
	values := map[string]string{}
	for _, c := range configs {
		if c.Value != nil {
			values[c.Name] = *c.Value
		}
	}
	policy, found := values["cleanup.policy"]
	millis, millisErr := strconv.ParseInt(values["retention.ms"], 10, 64)
	bytes, bytesErr := strconv.ParseInt(values["retention.bytes"], 10, 64)
	if !found || millisErr != nil || bytesErr != nil {
		return nil, errNotInResponse
	}
	return &Keeping{Policy: policy, Millis: millis, Bytes: bytes}, nil
}
