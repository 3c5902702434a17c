package console

import (
	"cmp"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
)

// quotaUnits describes the value of each quota.
var quotaUnits = map[string]string{
	"producer_byte_rate": "bytes/s to each broker", "consumer_byte_rate": "bytes/s from each broker",
	"request_percentage": "% of a thread on each broker", "controller_mutation_rate": "partitions created or deleted/s",
	"connection_creation_rate": "new connections/s of an IP address",
	"producer_birth_rate":      "new producers/s", "producer_birth_rate_trial": "new producers/s, as a dry run",
}

type quotaRow struct {
	kadm.ClientQuotaValue
	Name   string // the entity in words
	Entity string // the entity as a URL query, which distinguishes an empty name from the default
}

func quotaRows(found kadm.DescribedClientQuotas) (rows []quotaRow) {
	for _, q := range found {
		var words []string
		fields := url.Values{}
		for _, e := range q.Entity {
			kind := strings.ReplaceAll(e.Type, "-", " ")
			// Only nil is the default. An empty name is a name, and is shown in quotes.
			if e.Name == nil {
				words = append(words, "default "+kind)
				fields.Add("default", e.Type)
			} else {
				words = append(words, kind+" "+cmp.Or(phrase.Typed(*e.Name), "''"))
				fields.Set(e.Type, *e.Name)
			}
		}
		for _, value := range q.Values {
			rows = append(rows, quotaRow{value, strings.Join(words, ", "), fields.Encode()})
		}
	}
	slices.SortStableFunc(rows, by(func(q quotaRow) string { return q.Name }))
	return rows
}

func (r *request) quotas() error {
	found, err := r.cluster.FindQuotas(r.ctx, false, nil)
	if err != nil {
		return r.showUnlisted("Quotas", err)
	}
	excluded := r.filter()
	all := slices.DeleteFunc(quotaRows(found), func(q quotaRow) bool { return excluded(q.Name) && excluded(q.Key) })
	err = sortRows(r, all, "name", columns[quotaRow]{
		"name":  by(func(q quotaRow) string { return q.Name }),
		"key":   by(func(q quotaRow) string { return q.Key }),
		"value": by(func(q quotaRow) float64 { return q.Value }),
	})
	if err != nil {
		return err
	}
	rows, pager := paged(r, all)
	return r.show("quotas", "access", "Quotas", map[string]any{
		"Rows": rows, "Pager": pager, "Keys": query.QuotaKeys(r.cluster.KnowsSources(r.ctx)), "Units": quotaUnits,
	})
}

// quotaEntity returns the entity of a listed quota, which is in the URL, or else the entity entered in the form.
func (r *request) quotaEntity() (entity kadm.ClientQuotaEntity, err error) {
	fields, err := url.ParseQuery(r.get("entity"))
	if err != nil {
		return nil, invalid("The parameter entity is invalid: %v.", err)
	}
	if len(fields) == 0 {
		fields["default"] = r.PostForm["default"]
		for _, kind := range query.QuotaTypes() {
			if name := strings.TrimSpace(r.PostFormValue(kind)); name != "" {
				fields.Set(kind, name)
			}
		}
	}
	for _, kind := range query.QuotaTypes() {
		switch isDefault := slices.Contains(fields["default"], kind); {
		case isDefault && fields.Has(kind):
			return nil, invalid("For %s, enter a name or select the default, but not both.", kind)
		case isDefault:
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: kind})
		case fields.Has(kind):
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: kind, Name: new(fields.Get(kind))})
		}
	}
	if len(entity) == 0 {
		return nil, invalid("Enter a user, a client id, both, or an IP address, or select a default.")
	}
	return entity, nil
}

func (r *request) setQuota() error {
	text, err := parseSetting(r.PostFormValue("key"), r.PostFormValue("value"))
	if err != nil {
		return err
	}
	value, err := strconv.ParseFloat(text, 64)
	// Kafka before 3.0 accepts 0, and then blocks the client indefinitely.
	if err != nil || value <= 0 || math.IsNaN(value) || math.IsInf(value, 0) {
		return invalid("Enter a number above 0, such as 100 or 0.5, or for a byte rate a size, such as 5MiB. To lift the limit, remove the quota.")
	}
	return r.alterQuota("quota-set", kadm.AlterClientQuotaOp{Key: r.PostFormValue("key"), Value: value})
}

func (r *request) removeQuota() error {
	return r.alterQuota("quota-removed", kadm.AlterClientQuotaOp{Key: r.PostFormValue("key"), Remove: true})
}

func (r *request) alterQuota(notice string, op kadm.AlterClientQuotaOp) error {
	entity, err := r.quotaEntity()
	if err == nil {
		err = r.cluster.AlterQuotas(r.ctx, entity, []kadm.AlterClientQuotaOp{op}, false)
	}
	if err != nil {
		return accessProblem(err)
	}
	r.awaitVisible(func() (bool, error) {
		found, err := r.cluster.FindQuotas(r.ctx, true, entity)
		listed := slices.ContainsFunc(quotaRows(found), func(q quotaRow) bool {
			return q.Key == op.Key && (op.Remove || q.Value == op.Value)
		})
		return listed != op.Remove, err
	})
	return r.done(notice, "/quotas", "filter", r.get("filter"), "sort", r.get("sort"), "page", r.get("page"))
}
