package node

import (
	"context"
	"errors"

	"ottla/internal/broker"
	"ottla/internal/coordination/group"
	"ottla/internal/migrate/manager"
)

// groupNamesBytesMax limits the names of one volume's groups. JSON takes up to 6 bytes for each of their bytes.
const groupNamesBytesMax = 4 << 20

var errTooManyGroups = errors.New("the volume has too many groups to list")

var groupNamesLimits = callLimits{
	requestBytes:  smallBodyBytes,
	responseBytes: 8 * groupNamesBytesMax,
	timeout:       migrationCallTimeout,
}

var groupNamesCall = newHomeCall("migrate-group-names", groupNamesLimits, serveGroupNames)

func serveGroupNames(ctx context.Context, h *home, _ *struct{}) (*reportOf[string], error) {
	report := &reportOf[string]{Share: h.share}
	bytes := 0
	err := h.groups.List(ctx, nil, nil, func(l group.Listing) error {
		bytes += len(l.ID) + 1
		if bytes > groupNamesBytesMax {
			return errTooManyGroups
		}
		report.Items = append(report.Items, l.ID)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return report, h.checkOwnership(ctx)
}

// accessTarget returns manager.Options.Access.
func (m migrationHost) accessTarget(a *access, handlers *broker.Broker) manager.AccessTarget {
	return manager.AccessTarget{
		ACLs:        a.rules,
		StoreACLs:   handlers.StoreCopiedACLs,
		Quotas:      a.quotas.Entities,
		CheckQuota:  broker.CheckCopiedQuota,
		StoreQuotas: handlers.StoreCopiedQuotas,
		HasUser:     func(name string) bool { return len(a.logins.Iterations(name)) > 0 },
		Groups: func(ctx context.Context) ([]string, error) {
			return gatherReports(migrationVolumes(m).numbers(), func(number uint64) (*reportOf[string], error) {
				return groupNamesCall.do(ctx, m.home, number, &struct{}{})
			})
		},
	}
}
