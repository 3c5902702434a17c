package broker

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net"
	"net/netip"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/sourcestore"
)

// AlterClientQuotas, versions 0 and 1 (KIP-546).
//
// Each entry succeeds or fails by itself, as in Kafka (ClientQuotaControlManager). What is durable is in force at once. Taking away what nobody has set succeeds.

func (b *Broker) handleAlterClientQuotas(_ context.Context, r *wire.Request) wire.Reply {
	return replyFunc(func(context.Context) (wire.Response, error) { return b.alterQuotas(r), nil })
}

func (b *Broker) alterQuotas(r *wire.Request) wire.Response {
	req := r.Body.(*kmsg.AlterClientQuotasRequest)
	resp := req.ResponseKind().(*kmsg.AlterClientQuotasResponse)
	may := b.mayCluster(r, opAlterConfigs)
	b.quotaChange.Lock()
	defer b.quotaChange.Unlock()
	changed := map[quota.Entity]quota.Limits{}
	for i := range req.Entries {
		e, out := &req.Entries[i], kmsg.NewAlterClientQuotasResponseEntry()
		for _, part := range e.Entity {
			x := kmsg.NewAlterClientQuotasResponseEntryEntity()
			x.Type, x.Name = part.Type, part.Name
			out.Entity = append(out.Entity, x)
		}
		code, why := codeClusterAuth, errClusterAuth.Error()
		if may {
			code, why = quotaRefusal(e)
		}
		if code != codeNone {
			out.ErrorCode, out.ErrorMessage = code, &why
		} else if !req.ValidateOnly {
			b.stageQuota(changed, e)
		}
		resp.Entries = append(resp.Entries, out)
	}
	if err := b.storeQuotas(changed); err != nil {
		code := b.code("set quotas", err)
		for i := range resp.Entries {
			if out := &resp.Entries[i]; out.ErrorCode == codeNone {
				out.ErrorCode, out.ErrorMessage = code, clientMessage(code, err)
			}
		}
	} else {
		b.logQuotas(r, resp, changed)
	}
	return resp
}

// entityOfEntry returns the entity of a valid entry.
func entityOfEntry(e *kmsg.AlterClientQuotasRequestEntry) quota.Entity {
	entity := quota.Entity{}
	for _, part := range e.Entity {
		n := entity.Name(part.Type)
		if n.Default = part.Name == nil; !n.Default {
			n.Text = storedQuotaName(part.Type, *part.Name)
		}
	}
	return entity
}

// storedQuotaName returns the name under which a quota is stored. An address is spelled as connections have it.
func storedQuotaName(kind, name string) string {
	if ip, err := netip.ParseAddr(name); err == nil && kind == quota.IP {
		return ip.Unmap().String()
	}
	return name
}

// stageQuota notes in changed the limits that an entity has after one entry.
func (b *Broker) stageQuota(changed map[quota.Entity]quota.Limits, e *kmsg.AlterClientQuotasRequestEntry) {
	entity := entityOfEntry(e)
	limits := changed[entity]
	if limits == nil {
		limits = quota.Limits{}
		maps.Copy(limits, b.o.Quotas.Entities()[entity])
		changed[entity] = limits
	}
	for _, op := range e.Ops {
		if op.Remove {
			limits.Remove(op.Key)
		} else {
			limits.Set(entity, op.Key, op.Value)
		}
	}
}

// storeQuotas makes all changes durable in one step with the ledger entries of a copy, and applies them.
func (b *Broker) storeQuotas(changed map[quota.Entity]quota.Limits, ledger ...catalog.Entry) error {
	before := b.o.Quotas.Entities()
	maps.DeleteFunc(changed, func(entity quota.Entity, limits quota.Limits) bool { return maps.Equal(limits, before[entity]) })
	if len(changed)+len(ledger) == 0 {
		return nil
	}
	all, stored := maps.Clone(before), make([]catalog.Entry, 0, len(changed))
	for entity, limits := range changed {
		stored = append(stored, catalog.Entry{Key: entity.Key(), Value: limits.Text(), Removed: len(limits) == 0})
		if all[entity] = limits; len(limits) == 0 {
			delete(all, entity)
		}
	}
	if err := b.o.Catalog.SetTables(map[catalog.Table][]catalog.Entry{catalog.TableQuotas: stored, catalog.TableCopiedAccess: ledger}); err != nil {
		return err
	}
	b.o.Quotas.Replace(all)
	return nil
}

// quotaNameBytesMax bounds a name as it is stored, with its escapes: a user and a client id share an entry of the catalog.
const quotaNameBytesMax = 32_000

// quotaKeys are the quotas that an entity may have in Kafka 4.3 (QuotaConfig), and those on new producers.
var (
	quotaKeysUser = map[string]bool{quota.ProducerBytes: true, quota.ConsumerBytes: true, quota.RequestTime: true, quota.Mutations: true, quota.Births: true, quota.BirthsTrial: true}
	quotaKeysIP   = map[string]bool{quota.Connections: true}
)

func quotaRefusal(e *kmsg.AlterClientQuotasRequestEntry) (code int16, why string) {
	keys, why := quotaKeysOf(e.Entity)
	if why != "" {
		return codeInvalidRequest, why
	}
	for _, op := range e.Ops {
		switch {
		case !keys[op.Key]:
			return codeInvalidRequest, "Invalid configuration key " + op.Key
		case op.Remove:
		case !(op.Value > 0) || math.IsInf(op.Value, 0):
			return codeInvalidRequest, "Quota " + op.Key + " must be greater than 0"
		case (op.Key == quota.ProducerBytes || op.Key == quota.ConsumerBytes || op.Key == quota.Connections) && op.Value != math.Trunc(op.Value):
			return codeInvalidRequest, "Configuration " + op.Key + " must be a whole number"
		case op.Key == quota.Births || op.Key == quota.BirthsTrial:
			for _, part := range e.Entity {
				if part.Type == quota.ClientID && part.Name != nil && sourcestore.FoldNumbers(*part.Name) != *part.Name {
					return codeInvalidRequest, "Quota " + op.Key + " matches client ids with their generated parts replaced by *, so this id would match no client; set it for " + sourcestore.Fold(*part.Name)
				}
			}
		}
	}
	return codeNone, ""
}

// quotaKeysOf returns the quotas that an entity may have, or why it is none.
func quotaKeysOf(entity []kmsg.AlterClientQuotasRequestEntryEntity) (keys map[string]bool, why string) {
	if len(entity) == 0 {
		return nil, "Invalid empty client quota entity"
	}
	seen := map[string]bool{}
	for _, e := range entity {
		switch {
		case seen[e.Type]:
			return nil, "Invalid client quota entity, duplicate entity entry " + e.Type
		case e.Type != quota.User && e.Type != quota.ClientID && e.Type != quota.IP:
			return nil, "Unhandled client quota entity type: " + e.Type
		case e.Name != nil && *e.Name == "":
			return nil, "Empty " + e.Type + " not supported"
		case e.Name != nil && !utf8.ValidString(*e.Name):
			return nil, "The " + e.Type + " is not valid UTF-8"
		case e.Name != nil && len((&quota.Entity{User: quota.Name{Text: *e.Name}}).Key()) > quotaNameBytesMax:
			return nil, fmt.Sprintf("The %s is too long: the limit is %d bytes, and a control character counts as 6", e.Type, quotaNameBytesMax)
		case e.Type == quota.IP && e.Name != nil && net.ParseIP(*e.Name) == nil:
			return nil, *e.Name + " is not a valid IP or resolvable host."
		}
		seen[e.Type] = true
	}
	if !seen[quota.IP] {
		return quotaKeysUser, ""
	}
	if len(seen) > 1 {
		return nil, "Invalid quota entity combination, IP entity should not be combined with User or ClientId"
	}
	return quotaKeysIP, ""
}
