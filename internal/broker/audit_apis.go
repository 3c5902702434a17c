package broker

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/security/audit"
	"ottla/internal/storage/catalog"
)

// describerOf returns nil unless a request is an administrative change. It runs for every request.
func describerOf(r *wire.Request) describer {
	switch req := r.Body.(type) {
	case *kmsg.CreateTopicsRequest:
		return describeIf(!req.ValidateOnly, requestAudit.createTopics)
	case *kmsg.DeleteTopicsRequest:
		return requestAudit.deleteTopics
	case *kmsg.CreatePartitionsRequest:
		return describeIf(!req.ValidateOnly, requestAudit.createPartitions)
	case *kmsg.AlterPartitionAssignmentsRequest:
		return requestAudit.reassign
	case *kmsg.DeleteRecordsRequest:
		return requestAudit.deleteRecords
	case *kmsg.AlterConfigsRequest:
		return describeIf(!req.ValidateOnly, requestAudit.alterConfigs)
	case *kmsg.IncrementalAlterConfigsRequest:
		return describeIf(!req.ValidateOnly, requestAudit.incrementalAlterConfigs)
	case *kmsg.UpdateFeaturesRequest:
		return describeIf(!req.ValidateOnly, requestAudit.updateFeatures)
	case *kmsg.WriteTxnMarkersRequest:
		return requestAudit.writeMarkers
	case *kmsg.InitProducerIDRequest:
		return describeIf(req.TransactionalID != nil && isAdminClient(r.ClientID), requestAudit.fence)
	case *kmsg.DeleteGroupsRequest:
		return requestAudit.deleteGroups
	case *kmsg.LeaveGroupRequest:
		return describeIf(removesOthers(r, req), requestAudit.removeMembers)
	case *kmsg.OffsetCommitRequest:
		return describeIf(req.Generation < 0, requestAudit.commitOffsets)
	case *kmsg.OffsetDeleteRequest:
		return requestAudit.deleteOffsets
	case *kmsg.AlterShareGroupOffsetsRequest:
		return requestAudit.resetShareOffsets
	case *kmsg.DeleteShareGroupOffsetsRequest:
		return requestAudit.deleteShareOffsets
	case *kmsg.CreateACLsRequest:
		return requestAudit.createACLs
	case *kmsg.DeleteACLsRequest:
		return requestAudit.deleteACLs
	case *kmsg.AlterClientQuotasRequest:
		return describeIf(!req.ValidateOnly, requestAudit.alterQuotas)
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		return requestAudit.alterUsers
	}
	return nil
}

func describeIf(changes bool, d describer) describer {
	if changes {
		return d
	}
	return nil
}

func (a requestAudit) createTopics(resp wire.Response) {
	req := a.request.Body.(*kmsg.CreateTopicsRequest)
	index := make(map[string]int, len(req.Topics))
	for i := range req.Topics {
		index[req.Topics[i].Topic] = i
	}
	for _, t := range resp.(*kmsg.CreateTopicsResponse).Topics {
		var keys []catalog.ConfigChange
		for _, c := range req.Topics[index[t.Topic]].Configs {
			keys = append(keys, catalog.ConfigChange{Name: c.Name, Value: c.Value})
		}
		var more []slog.Attr
		text, hidden := a.b.settingsText(catalog.ResourceTopic, keys)
		if text != "" {
			more = append(more, slog.String("settings", text))
		}
		why := unlessHidden(t.ErrorMessage, hidden)
		a.record(audit.TopicCreate, topicResource(t.Topic), t.ErrorCode, why, topicText(t.Topic), more...)
	}
}

func (a requestAudit) deleteTopics(resp wire.Response) {
	for _, t := range resp.(*kmsg.DeleteTopicsResponse).Topics {
		on := audit.Resource{Kind: "topic-id", Name: base64.RawURLEncoding.EncodeToString(t.TopicID[:])}
		if t.Topic != nil {
			on = topicResource(*t.Topic)
		} else if known, found := a.b.o.Catalog.TopicByID(t.TopicID); found { // The client may not learn the name.
			on = topicResource(known.Name)
		}
		a.record(audit.TopicDelete, on, t.ErrorCode, t.ErrorMessage, topicText(on.Name))
	}
}

func (a requestAudit) createPartitions(resp wire.Response) {
	count := map[string]int32{}
	for _, t := range a.request.Body.(*kmsg.CreatePartitionsRequest).Topics {
		count[t.Topic] = t.Count
	}
	for _, t := range resp.(*kmsg.CreatePartitionsResponse).Topics {
		which := fmt.Sprintf("%s now %d", topicText(t.Topic), count[t.Topic])
		a.record(audit.TopicGrow, topicResource(t.Topic), t.ErrorCode, t.ErrorMessage, which)
	}
}

func (a requestAudit) reassign(resp wire.Response) {
	for i, t := range a.request.Body.(*kmsg.AlterPartitionAssignmentsRequest).Topics {
		var all parts
		for j, p := range resp.(*kmsg.AlterPartitionAssignmentsResponse).Topics[i].Partitions {
			all.add(p.ErrorCode, func() string {
				replicas := len(t.Partitions[j].Replicas)
				return fmt.Sprintf("%s-%d to %d replicas", topicText(t.Topic), p.Partition, replicas)
			})
		}
		a.recordParts(audit.TopicReassign, topicResource(t.Topic), &all)
	}
}

func (a requestAudit) deleteRecords(resp wire.Response) {
	for i, t := range a.request.Body.(*kmsg.DeleteRecordsRequest).Topics {
		var failed parts
		for j, p := range resp.(*kmsg.DeleteRecordsResponse).Topics[i].Partitions {
			if p.ErrorCode != codeNone {
				failed.add(p.ErrorCode, func() string {
					return fmt.Sprintf("%s-%d before %d", topicText(t.Topic), p.Partition, t.Partitions[j].Offset)
				})
			}
		}
		a.recordParts(audit.RecordsDelete, topicResource(t.Topic), &failed)
	}
}

func (a requestAudit) alterConfigs(resp wire.Response) {
	for i, x := range resp.(*kmsg.AlterConfigsResponse).Resources {
		if x.ErrorCode == codeNone {
			continue
		}
		change := catalog.ResourceChange{Type: catalog.ResourceType(x.ResourceType), Name: x.ResourceName}
		for _, c := range a.request.Body.(*kmsg.AlterConfigsRequest).Resources[i].Configs {
			change.Changes = append(change.Changes, catalog.ConfigChange{
				Name:  c.Name,
				Op:    catalog.OpSet,
				Value: c.Value,
			})
		}
		a.recordConfig(&change, "only ", x.ErrorCode, x.ErrorMessage)
	}
}

func (a requestAudit) incrementalAlterConfigs(resp wire.Response) {
	for i, x := range resp.(*kmsg.IncrementalAlterConfigsResponse).Resources {
		if x.ErrorCode == codeNone {
			continue
		}
		change := catalog.ResourceChange{Type: catalog.ResourceType(x.ResourceType), Name: x.ResourceName}
		for _, c := range a.request.Body.(*kmsg.IncrementalAlterConfigsRequest).Resources[i].Configs {
			change.Changes = append(change.Changes, catalog.ConfigChange{
				Name:  c.Name,
				Op:    catalog.AlterOp(c.Op),
				Value: c.Value,
			})
		}
		a.recordConfig(&change, "", x.ErrorCode, x.ErrorMessage)
	}
}

func (a requestAudit) updateFeatures(response wire.Response) {
	resp := response.(*kmsg.UpdateFeaturesResponse)
	for _, u := range a.request.Body.(*kmsg.UpdateFeaturesRequest).FeatureUpdates {
		which := fmt.Sprintf("%s now %d", quoted(clipped(u.Feature)), u.MaxVersionLevel)
		on := audit.Resource{Kind: "feature", Name: u.Feature}
		a.record(audit.FeatureUpdate, on, resp.ErrorCode, resp.ErrorMessage, which)
	}
}

func (a requestAudit) writeMarkers(resp wire.Response) {
	for i, m := range a.request.Body.(*kmsg.WriteTxnMarkersRequest).Markers {
		action := audit.TransactionAbort
		if m.Committed {
			action = audit.TransactionCommit
		}
		for _, t := range resp.(*kmsg.WriteTxnMarkersResponse).Markers[i].Topics {
			var all parts
			for _, p := range t.Partitions {
				all.add(p.ErrorCode, func() string {
					return fmt.Sprintf("%s-%d of producer %d", topicText(t.Topic), p.Partition, m.ProducerID)
				})
			}
			a.recordParts(action, topicResource(t.Topic), &all)
		}
	}
}

func (a requestAudit) fence(resp wire.Response) {
	id := *a.request.Body.(*kmsg.InitProducerIDRequest).TransactionalID
	code := resp.(*kmsg.InitProducerIDResponse).ErrorCode
	a.record(audit.TransactionFence, aclResource(ofTxn, id), code, nil, quoted(clipped(id)))
}

func (a requestAudit) deleteGroups(resp wire.Response) {
	for _, g := range resp.(*kmsg.DeleteGroupsResponse).Groups {
		a.record(audit.GroupDelete, groupResource(g.Group), g.ErrorCode, g.ErrorMessage, quoted(clipped(g.Group)))
	}
}

// removesOthers reports whether a request is that of an administrator.
func removesOthers(r *wire.Request, req *kmsg.LeaveGroupRequest) bool {
	return namesOthers(req) || strings.HasPrefix(r.ClientID, "adminclient-")
}

// namesOthers is false for the request of a member that leaves, which gives its member id and names only itself.
func namesOthers(req *kmsg.LeaveGroupRequest) bool {
	byInstance := func(m kmsg.LeaveGroupRequestMember) bool { return m.MemberID == "" }
	return len(req.Members) > 1 || slices.ContainsFunc(req.Members, byInstance)
}

func (a requestAudit) removeMembers(response wire.Response) {
	req := a.request.Body.(*kmsg.LeaveGroupRequest)
	resp := response.(*kmsg.LeaveGroupResponse)
	var all parts
	for i, m := range req.Members {
		code := resp.ErrorCode
		name := m.MemberID
		if i < len(resp.Members) {
			code = cmp.Or(code, resp.Members[i].ErrorCode)
		}
		if m.InstanceID != nil {
			name = *m.InstanceID
		}
		all.add(code, func() string { return quoted(clipped(name)) })
	}
	a.recordParts(audit.GroupEvict, groupResource(req.Group), &all)
}

// commitOffsets describes a commit of a client that is not a member of the group. Each error code gets one event.
func (a requestAudit) commitOffsets(response wire.Response) {
	resp := response.(*kmsg.OffsetCommitResponse)
	on := groupResource(a.request.Body.(*kmsg.OffsetCommitRequest).Group)
	codes := make([]int16, 0, 4)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if !slices.Contains(codes, p.ErrorCode) {
				codes = append(codes, p.ErrorCode)
			}
		}
	}
	for _, code := range codes {
		if isAdminClient(a.request.ClientID) {
			a.record(audit.OffsetsReset, on, code, nil, a.offsetsText(resp, code))
			continue
		}
		// Nearly all commits of applications are only counted, so their text is built on demand.
		e := a.event(audit.OffsetsCommit, on, code)
		e.More = func() []slog.Attr { return []slog.Attr{slog.String("which", a.offsetsText(resp, code))} }
		if e.Result != "" {
			a.b.o.Audit.Record(e)
		}
	}
}

// offsetsText lists the offsets of a commit that have the given error code.
func (a requestAudit) offsetsText(resp *kmsg.OffsetCommitResponse, code int16) string {
	req := a.request.Body.(*kmsg.OffsetCommitRequest)
	var which changed
	for i, t := range req.Topics {
		if named, found := a.b.o.Catalog.TopicByID(t.TopicID); found {
			t.Topic = named.Name
		}
		for j, p := range t.Partitions {
			if resp.Topics[i].Partitions[j].ErrorCode == code {
				which.addOffset(codeNone, req.Group, t.Topic, p.Partition, p.Offset)
			}
		}
	}
	return which.String()
}

func (a requestAudit) deleteOffsets(response wire.Response) {
	req := a.request.Body.(*kmsg.OffsetDeleteRequest)
	resp := response.(*kmsg.OffsetDeleteResponse)
	var all parts
	add := func(code int16, topic string, partition int32) {
		all.add(code, func() string {
			return fmt.Sprintf("%s-%d of %s", topicText(topic), partition, quoted(clipped(req.Group)))
		})
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			add(p.ErrorCode, t.Topic, p.Partition)
		}
	}
	if resp.ErrorCode != codeNone { // The response has no topics then.
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				add(resp.ErrorCode, t.Topic, p.Partition)
			}
		}
	}
	a.recordParts(audit.OffsetsDelete, groupResource(req.Group), &all)
}

func (a requestAudit) resetShareOffsets(response wire.Response) {
	req := a.request.Body.(*kmsg.AlterShareGroupOffsetsRequest)
	resp := response.(*kmsg.AlterShareGroupOffsetsResponse)
	var failed parts
	for i, t := range req.Topics {
		for j, p := range t.Partitions {
			code := resp.ErrorCode
			if code == codeNone {
				code = resp.Topics[i].Partitions[j].ErrorCode
			}
			if code != codeNone {
				failed.with(code).addOffset(codeNone, req.GroupID, t.Topic, p.Partition, p.StartOffset)
			}
		}
	}
	a.recordParts(audit.ShareOffsetsReset, groupResource(req.GroupID), &failed)
}

func (a requestAudit) deleteShareOffsets(response wire.Response) {
	req := a.request.Body.(*kmsg.DeleteShareGroupOffsetsRequest)
	resp := response.(*kmsg.DeleteShareGroupOffsetsResponse)
	var all parts
	for i, t := range req.Topics {
		code := resp.ErrorCode
		if code == codeNone {
			code = resp.Topics[i].ErrorCode
		}
		all.add(code, func() string { return topicText(t.Topic) + " of " + quoted(clipped(req.GroupID)) })
	}
	a.recordParts(audit.ShareOffsetsDelete, groupResource(req.GroupID), &all)
}
