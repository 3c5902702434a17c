package quota

import (
	"encoding/json"
	"errors"
	"fmt"
)

// The entity types of Kafka's quota APIs.
const (
	User     = "user"
	ClientID = "client-id"
	IP       = "ip"
)

// The quota keys.
const (
	ProducerBytes = "producer_byte_rate"
	ConsumerBytes = "consumer_byte_rate"
	RequestTime   = "request_percentage"
	Mutations     = "controller_mutation_rate"
	Connections   = "connection_creation_rate"
	// Births limits new producers per second, counting a producer once for each partition that it writes to. Client ids
	// that differ only in a generated part share the quota. It is an Ottla extension.
	Births = "producer_birth_rate"
	// BirthsTrial is a dry run of Births: it is measured in the same way, but delays no client.
	BirthsTrial = "producer_birth_rate_trial"
)

// Name is one component of an Entity: a user, a client id or an address.
type Name struct {
	Text    string
	Default bool // Kafka's <default>, which applies to names without a more specific quota
}

// Given reports whether either Text or Default is set.
func (n Name) Given() bool { return n != Name{} }

// Entity specifies the clients that limits apply to: by user, by client id, by both, or by address.
type Entity struct{ User, ClientID, IP Name }

// Name returns the component for an entity type, or nil if the type is unknown.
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

// Kinds lists the entity types in the order in which responses contain them.
var Kinds = []string{User, ClientID, IP}

// Key encodes the entity as JSON, with null for a default name. ParseKey decodes it.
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

var errEntity = errors.New("quota: invalid entity")

// ParseKey is the inverse of Entity.Key.
func ParseKey(text string) (e Entity, err error) {
	parts := map[string]*string{}
	if err := json.Unmarshal([]byte(text), &parts); err != nil {
		return e, fmt.Errorf("%w: %w", errEntity, err)
	}
	for kind, name := range parts {
		n := e.Name(kind)
		if n == nil {
			return e, fmt.Errorf("%w: unknown entity type %q", errEntity, kind)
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

// Limits holds the limits of one entity by quota key.
type Limits map[string]float64

// ParseLimits is the inverse of Limits.Text.
func ParseLimits(text string) (l Limits, err error) {
	err = json.Unmarshal([]byte(text), &l)
	return l, err
}

// Text encodes the limits as JSON.
func (l Limits) Text() string {
	text, err := json.Marshal(l)
	if err != nil {
		panic("BUG: " + err.Error()) // JSON cannot encode infinite limits, but they are rejected earlier
	}
	return string(text)
}
