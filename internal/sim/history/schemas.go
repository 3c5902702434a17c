package history

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

func init() {
	addFeature(historyFeature{
		name: "schemas",
		configure: func(_ *simHistory, _ *rand.Rand, o *world.Options) {
			o.Settings = append(o.Settings,
				"schema.registry.listener=HOST:8081", "schema.registry.allow.anonymous=true")
		},
		start: (*simHistory).startSerializers,
		steps: []historyStep{
			{name: "register", kind: byApplication, weight: 3, do: (*simHistory).registerSchema},
			{name: "register many schemas", kind: byOperator, weight: 1, do: (*simHistory).registerManySchemas},
		},
		before: (*simHistory).deployBefore,
		quiet:  (*simHistory).awaitLateRequests,
		check:  (*simHistory).readWithCachedIDs,
		resume: (*simHistory).redeploy,
		finish: (*simHistory).endFreeze,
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
func askRegistry(k *ledger.Client, path, schema string) (result registryResponse, err error) {
	transport := &http.Transport{DialContext: k.C.Dial, DisableKeepAlives: true}
	client := http.Client{Transport: transport, Timeout: k.Timeout}
	body, _ := json.Marshal(map[string]string{"schema": schema}) // Strings cannot fail.
	status := 0
	err = k.Retry(func() (err error) {
		id, _ := k.LookUp(world.ToAnyBroker()) // It sends no request.
		url := "http://" + world.Host(id) + ":8081" + path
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
		result = registryResponse{}
		status = resp.StatusCode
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
func (s ledgerSchema) find(k *ledger.Client) (registryResponse, error) {
	found, err := askRegistry(k, "/subjects/"+s.subject, s.text())
	if errors.Is(err, errNoSchema) {
		return registryResponse{}, nil
	}
	if err != nil {
		return found, err
	}
	byID, err := askRegistry(k, fmt.Sprint("/schemas/ids/", found.ID), "")
	if errors.Is(err, errNoSchema) || (err == nil && byID.Schema != s.text()) {
		return found, ledger.RuleVanishes.Broken("%v has the id %d, which leads to %q", s, found.ID, byID.Schema)
	}
	return found, err
}

// schemaValue returns one property of a schema.
func schemaValue(l *ledger.Ledger, s ledgerSchema, property string, of func(registryResponse) any) *ledger.Value {
	return l.Value(ledger.Value{
		Name: fmt.Sprintf("the %s of %v", property, s),
		Kind: "schema",
		Home: world.ToLeader("_schemas", 0),
		Read: func(k *ledger.Client) (string, error) {
			found, err := s.find(k)
			if err != nil || found.ID == 0 {
				return "", err
			}
			return fmt.Sprint(of(found)), nil
		},
	})
}

func (h *simHistory) registerSchema(rng *rand.Rand) bool {
	if h.resume.serializers.left == 0 {
		return false
	}
	h.resume.serializers.left--
	h.admin.schemas++
	s := ledgerSchema{oneOf(rng, "orders-value", "users-value"), h.admin.schemas}
	h.say("an application registers %v", s)
	k := h.Client()
	defer k.Close()
	k.Timeout = lateRequestMax
	k.Patience = auditPatience
	k.Lookups = rng.IntN(6)
	if h.faulty {
		k.Patience = appPatience
	}
	state := schemaValue(h.Ledger, s, "state", func(registryResponse) any { return schemaRegistered })
	change := h.Send(state.Home)
	h.Set(state, schemaRegistered, change)
	got, err := askRegistry(k, "/subjects/"+s.subject+"/versions", s.text())
	if err != nil {
		h.say("the registration fails: %v", err)
		h.admin.doubtful = true
		if !h.faulty {
			h.Report("the registry", err)
		}
		return true
	}
	h.Set(schemaValue(h.Ledger, s, "id", func(a registryResponse) any { return a.ID }), fmt.Sprint(got.ID), change)
	h.Decide(change, ledger.FateCommitted)
	h.cacheID(got.ID, s)
	if found, err := s.find(k); err == nil && found.ID != 0 { // Otherwise the next audit tells why.
		version := schemaValue(h.Ledger, s, "version", func(a registryResponse) any { return a.Version })
		h.Set(version, fmt.Sprint(found.Version), change)
	}
	return true
}
