package quota

import (
	"encoding/json"
	"errors"
	"fmt"
)

// The kinds of names that an entity is made of.
const (
	User     = "user"
	ClientID = "client-id"
	IP       = "ip"
)

// The keys of limits.
const (
	ProducerBytes = "producer_byte_rate"
	ConsumerBytes = "consumer_byte_rate"
	RequestTime   = "request_percentage"
	Mutations     = "controller_mutation_rate"
	Connections   = "connection_creation_rate"
	// Births limits the first batches of producers on partitions, a second. Client ids are folded for it. Kafka does not have it.
	Births = "producer_birth_rate"
	// BirthsTrial is counted in the same way, and slows nobody down.
	BirthsTrial = "producer_birth_rate_trial"
)

// Name is one part of an entity.
type Name struct {
	Text    string
	Default bool // all that have no entity of their own
}

// Given says that the entity has this part.
func (n Name) Given() bool { return n != Name{} }

// Entity is whom limits are for. It has a user, a client id, both, or an address.
type Entity struct{ User, ClientID, IP Name }

// Name returns the part of a kind.
func (e *Entity) Name(kind string) *Name {
	switch kind {
	case User:
		return &e.User
	case ClientID:
		return &e.ClientID
	case IP:
		return &e.IP
	}
	return nil
}

// Kinds are the kinds of names, in the order of answers.
var Kinds = []string{User, ClientID, IP}

// Key is the entity as text, from which ParseKey makes it again: JSON, with null for a default.
func (e *Entity) Key() string {
	parts := map[string]*string{}
	for _, kind := range Kinds {
		switch n := e.Name(kind); {
		case n.Default:
			parts[kind] = nil
		case n.Given():
			parts[kind] = &n.Text
		}
	}
	text, err := json.Marshal(parts)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return string(text)
}

var errEntity = errors.New("quota: not an entity")

// ParseKey reads what Key has written.
func ParseKey(text string) (e Entity, err error) {
	parts := map[string]*string{}
	if err := json.Unmarshal([]byte(text), &parts); err != nil {
		return e, fmt.Errorf("%w: %w", errEntity, err)
	}
	for kind, name := range parts {
		n := e.Name(kind)
		if n == nil {
			return e, fmt.Errorf("%w: it has a %q", errEntity, kind)
		}
		if name == nil {
			n.Default = true
		} else {
			n.Text = *name
		}
	}
	if e == (Entity{}) {
		return e, errEntity
	}
	return e, nil
}

// Limits are those of one entity, by their keys.
type Limits map[string]float64

// ParseLimits reads what Limits.Text has written.
func ParseLimits(text string) (l Limits, err error) { return l, json.Unmarshal([]byte(text), &l) }

// Text is the limits as JSON.
func (l Limits) Text() string {
	text, err := json.Marshal(l)
	if err != nil {
		panic("BUG: " + err.Error()) // infinite ones are refused before
	}
	return string(text)
}
