package console

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"ottla/internal/client/query"
)

// confirmPage is the data of the page on which the user confirms a configuration change that can delete records.
type confirmPage struct {
	*query.Loss
	Topic, Key, Value string
	Unset             bool
	Token             string // the token that confirms the change; invalid once the topic's settings change
	Outdated          bool   // the submitted token was issued for different settings
}

// configureTopic sets or unsets one configuration key of a topic. If the change can delete records, the user is first
// asked to confirm it.
func (r *request) configureTopic() error {
	p := confirmPage{
		Topic: r.get("name"),
		Key:   strings.TrimSpace(r.PostFormValue("key")),
		Value: strings.TrimSpace(r.PostFormValue("value")),
		Unset: r.PostFormValue("unset") != "",
	}
	if strings.Contains(p.Key, "=") { // The brokers would log the value as a part of the key.
		return invalid("Enter only the key in the field Key, and the text after = in the field Value.")
	}
	// The event has no values otherwise, so protecting a topic and lifting its protection would look the same.
	on := !p.Unset && strings.EqualFold(p.Value, "true")
	off := p.Unset || strings.EqualFold(p.Value, "false")
	if p.Key == protectedKey && (on || off) {
		r.auditDetails(slog.Bool(protectedKey, on))
	}
	var value *string
	if !p.Unset {
		parsed, err := parseSetting(p.Key, p.Value)
		if err != nil {
			return err
		}
		p.Value = parsed
		value = &parsed
	}
	loss, err := r.cluster.PreviewLoss(r.ctx, p.Topic, p.Key, value, time.Now())
	if err != nil {
		return err
	}
	if loss != nil {
		p.Loss = loss
		p.Token = fmt.Sprintf("%x", sha256.Sum256([]byte(p.Topic+" "+loss.Terms)))
		if given := r.PostFormValue("confirm"); given != p.Token {
			p.Outdated = given != ""
			return r.show("confirm", "topics", p.Topic, p)
		}
	}
	if err := r.cluster.Configure(r.ctx, p.Topic, map[string]*string{p.Key: value}); err != nil {
		return err
	}
	return r.done("configured", "/topic", "name", p.Topic)
}
