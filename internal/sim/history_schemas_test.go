package sim

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
)

func init() {
	addFeature(historyFeature{
		name: "schemas",
		configure: func(_ *simHistory, _ *rand.Rand, o *simOptions) {
			o.settings = append(o.settings,
				"schema.registry.listener=HOST:8081", "schema.registry.allow.anonymous=true")
		},
		start: func(h *simHistory, rng *rand.Rand) { h.registerSchema(rng) },
		steps: []historyStep{{"register", byApplication, 3, (*simHistory).registerSchema}},
		quiet: (*simHistory).awaitLateRequests,
	})
}

const schemaRegistered = "registered"

var errNoSchema = errors.New("the registry does not have it")

// registryResponse has the fields of all responses.
type registryResponse struct {
	ID, Version     int
	Schema, Message string
}

// askRegistry posts a schema, or gets a path if schema is "". It tries the brokers in turn until one responds.
func (k *ledgerClient) askRegistry(path, schema string) (result registryResponse, err error) {
	transport := &http.Transport{DialContext: k.c.dial, DisableKeepAlives: true}
	client := http.Client{Transport: transport, Timeout: k.timeout}
	body, _ := json.Marshal(map[string]string{"schema": schema}) // Strings cannot fail.
	status := 0
	err = k.retry(func() (err error) {
		id, _ := k.lookUp(toAnyBroker()) // It sends no request.
		url := "http://" + simHost(id) + ":8081" + path
		var resp *http.Response
		if schema == "" {
			resp, err = client.Get(url)
		} else {
			resp, err = client.Post(url, "application/vnd.schemaregistry.v1+json", bytes.NewReader(body))
		}
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		result, status = registryResponse{}, resp.StatusCode
		err = json.NewDecoder(resp.Body).Decode(&result)
		if status >= http.StatusInternalServerError {
			return fmt.Errorf("%s: %s: %s", path, resp.Status, result.Message)
		}
		return err
	})
	switch {
	case err != nil || status == http.StatusOK:
		return result, err
	case status == http.StatusNotFound:
		return result, errNoSchema
	}
	return result, fmt.Errorf("%s: status %d: %s", path, status, result.Message)
}

// ledgerSchema is registered once in a history, so it never has two ids.
type ledgerSchema struct {
	subject string
	number  int
}

// text is compatible with that of all other numbers.
func (s ledgerSchema) text() string {
	const format = `{"type":"record","name":"Order","fields":[{"name":"field%d","type":"int","default":0}]}`
	return fmt.Sprintf(format, s.number)
}

func (s ledgerSchema) String() string { return fmt.Sprintf("schema %d of %s", s.number, s.subject) }

// find returns the zero value if the subject lacks the schema. It fails if the id leads to another schema.
func (s ledgerSchema) find(k *ledgerClient) (registryResponse, error) {
	found, err := k.askRegistry("/subjects/"+s.subject, s.text())
	if errors.Is(err, errNoSchema) {
		return registryResponse{}, nil
	}
	if err != nil {
		return found, err
	}
	byID, err := k.askRegistry(fmt.Sprint("/schemas/ids/", found.ID), "")
	if errors.Is(err, errNoSchema) || (err == nil && byID.Schema != s.text()) {
		return found, ruleVanishes.broken("%v has the id %d, which leads to %q", s, found.ID, byID.Schema)
	}
	return found, err
}

// schemaValue returns one property of a schema.
func (l *ledger) schemaValue(s ledgerSchema, property string, of func(registryResponse) any) *ledgerValue {
	return l.value(ledgerValue{
		name: fmt.Sprintf("the %s of %v", property, s), kind: "schema", home: toLeader("_schemas", 0),
		read: func(k *ledgerClient) (string, error) {
			found, err := s.find(k)
			if err != nil || found.ID == 0 {
				return "", err
			}
			return fmt.Sprint(of(found)), nil
		},
	})
}

func (h *simHistory) registerSchema(rng *rand.Rand) bool {
	const schemasMax = 6 // Each audit reads them all.
	if h.admin.schemas == schemasMax {
		return false
	}
	h.admin.schemas++
	s := ledgerSchema{oneOf(rng, "orders-value", "users-value"), h.admin.schemas}
	h.say("an application registers %v", s)
	k := h.client()
	defer k.close()
	k.timeout, k.patience, k.lookups = lateRequestMax, auditPatience, rng.IntN(6)
	if h.faulty {
		k.patience = appPatience
	}
	state := h.schemaValue(s, "state", func(registryResponse) any { return schemaRegistered })
	change := h.send(state.home)
	h.set(state, schemaRegistered, change)
	got, err := k.askRegistry("/subjects/"+s.subject+"/versions", s.text())
	if err != nil {
		h.say("the registration fails: %v", err)
		h.admin.doubtful = true
		if !h.faulty {
			h.report("the registry", err)
		}
		return true
	}
	h.set(h.schemaValue(s, "id", func(a registryResponse) any { return a.ID }), fmt.Sprint(got.ID), change)
	h.decide(change, fateCommitted)
	if found, err := s.find(k); err == nil && found.ID != 0 { // Otherwise the next audit tells why.
		version := h.schemaValue(s, "version", func(a registryResponse) any { return a.Version })
		h.set(version, fmt.Sprint(found.Version), change)
	}
	return true
}
