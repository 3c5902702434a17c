package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/schema"
)

// copiedBytesMax limits the schemas that a copy holds in memory.
const copiedBytesMax = 1 << 30

func (f *registryCommand) copy() *cobra.Command {
	var from registryFlags
	force := false
	cmd := &cobra.Command{
		Use:   "copy --from URL",
		Short: "Copy all schemas from another registry, with their ids and versions",
		Args:  usage.NoArgs,
		Long: `Copy all schemas from another registry, with their ids, GUIDs, versions and compatibility levels,
and the modes of their subjects. The command names whatever the target does not take.

The target must have no subjects, unless you pass --force. It is in the mode IMPORT during the copy,
and remains so if the copy fails, so that it issues no id that the source has used. Run the command
again to continue. It fails if the source has changed in the meantime, and never overwrites a schema.`,
		Example: "  ottla schema copy --from https://registry.example.com --from-login key.txt",
		RunE: func(cmd *cobra.Command, _ []string) error {
			o, err := from.options()
			if err != nil {
				return err
			} else if o.Registry == "" {
				return exit.Usage(errors.New("--from is required"))
			}
			source, err := schema.NewClient(o)
			if err != nil {
				return exit.Usage(err)
			}
			return f.with(cmd.Context(), func(target registryClient) error {
				c := &registryCopy{cmd: cmd, source: registryClient{source}, target: target}
				if err := c.run(cmd.Context(), force); err != nil {
					return err
				} else if f.Output == output.JSON {
					return output.PrintJSON(cmd.OutOrStdout(), map[string]int{
						"subjects": len(c.subjects), "versions": len(c.ordered),
					})
				}
				output.PrintLine(cmd.OutOrStdout(), "copied %s of %s",
					phrase.Plural(float64(len(c.ordered)), "version", "versions"),
					phrase.Plural(float64(len(c.subjects)), "subject", "subjects"))
				return nil
			})
		},
	}
	from.add(cmd.Flags(), "from", "the source registry")
	cmd.Flags().BoolVar(&force, "force", false,
		"copy into a registry that has subjects, for example to add new versions to an earlier copy")
	return cmd
}

type registryCopy struct {
	cmd            *cobra.Command
	source, target registryClient
	subjects       map[string][]schemaVersion // sorted by version
	ordered        []*schemaVersion           // each after the versions that it references
	modes          map[string]string          // of the subjects that have their own
}

func (c *registryCopy) note(format string, args ...any) {
	output.PrintLine(c.cmd.ErrOrStderr(), format, args...)
}

func (c *registryCopy) run(ctx context.Context, force bool) (err error) {
	// The whole source is read first, so that a failure to read it leaves the target unchanged.
	c.subjects, err = c.read(ctx)
	if err == nil {
		c.modes, err = c.readModes(ctx)
	}
	if err != nil {
		return fmt.Errorf("nothing was copied, because reading the source failed: %w", err)
	}
	c.order()
	importing := ctx
	if force {
		importing = sr.WithParams(ctx, sr.Force)
	}
	if err := c.target.setMode(importing, "IMPORT"); err != nil {
		return fmt.Errorf("nothing was copied, because the target refuses the mode IMPORT: %w\nIf it has subjects, pass --force", err)
	}
	if err := c.write(ctx); err != nil {
		return fmt.Errorf("%w\nThe target remains in the mode IMPORT. Remove the cause and run the command again, or give up with `ottla schema config --mode READWRITE`", err)
	}
	return nil
}

// read returns all versions of the source, including the soft-deleted ones, whose ids records may have.
func (c *registryCopy) read(ctx context.Context) (map[string][]schemaVersion, error) {
	names, err := c.source.subjects(sr.WithParams(ctx, sr.ShowDeleted))
	if err != nil {
		return nil, err
	}
	subjects := map[string][]schemaVersion{}
	bytes := 0
	for _, name := range names {
		if strings.HasPrefix(name, ":.") {
			return nil, fmt.Errorf("the subject %s is in a context, and contexts cannot be copied", phrase.Typed(name))
		}
		if subjects[name], err = c.source.versions(ctx, name, true); err != nil {
			return nil, fmt.Errorf("subject %s: %w", phrase.Typed(name), err)
		}
		for _, v := range subjects[name] {
			bytes += len(v.Schema)
			if bytes > copiedBytesMax {
				return nil, fmt.Errorf("its schemas exceed the limit of %d MiB", copiedBytesMax>>20)
			} else if v.ID == nil {
				return nil, fmt.Errorf("version %d of %s has no id", v.Version, phrase.Typed(name))
			}
		}
	}
	return subjects, nil
}

func (c *registryCopy) order() {
	seen := map[*schemaVersion]bool{}
	var add func(v *schemaVersion)
	add = func(v *schemaVersion) {
		if seen[v] {
			return
		}
		seen[v] = true
		for _, to := range v.References { // The target reports one that is missing.
			versions := c.subjects[to.Subject]
			at, found := slices.BinarySearchFunc(versions, to.Version, func(v schemaVersion, n int) int {
				return cmp.Compare(v.Version, n)
			})
			if found {
				add(&versions[at])
			}
		}
		// Appended last, because the target needs the referenced versions first.
		c.ordered = append(c.ordered, v)
	}
	for _, name := range slices.Sorted(maps.Keys(c.subjects)) {
		for i := range c.subjects[name] {
			add(&c.subjects[name][i])
		}
	}
}

// importVersion imports a version, and reports whether its GUID, if it has one, finds a schema in the target.
func (c *registryCopy) importVersion(ctx context.Context, v *schemaVersion) (guidKept bool, err error) {
	var got schemaVersion
	offered := *v
	offered.Subject = ""
	offered.Deleted = false
	err = c.target.do(ctx, http.MethodPost, offered, &got, "/subjects/%v/versions", v.Subject)
	refused := isRefusal(err) && v.GUID != ""
	if refused { // The target may not know the field.
		offered.GUID = ""
		err = c.target.do(ctx, http.MethodPost, offered, &got, "/subjects/%v/versions", v.Subject)
	}
	switch {
	case err != nil:
		return false, err
	case got.id() != v.id():
		return false, fmt.Errorf("the target has given it the id %s instead of %s", got.id(), v.id())
	case v.GUID == "" || strings.EqualFold(got.GUID, v.GUID):
		return true, nil
	case refused:
		return false, nil
	}
	err = c.target.get(ctx, new(any), "/schemas/guids/%v", v.GUID)
	if isRefusal(err) {
		return false, nil
	}
	return err == nil, err
}

func (c *registryCopy) importVersions(ctx context.Context) error {
	var lost []*schemaVersion
	for _, v := range c.ordered {
		guidKept, err := c.importVersion(ctx, v)
		if err != nil {
			return fmt.Errorf("failed to copy version %d of %s: %w", v.Version, phrase.Typed(v.Subject), err)
		} else if !guidKept {
			lost = append(lost, v)
		}
	}
	if len(lost) > 0 {
		c.note("the target has not taken the GUID of %s, such as version %d of %s: records that have the GUID in a header cannot be decoded with the target",
			output.Quantity(len(lost), "version"), lost[0].Version, phrase.Typed(lost[0].Subject))
	}
	return nil
}

func (c *registryCopy) write(ctx context.Context) error {
	if err := c.liftModes(ctx); err != nil {
		return err
	}
	if err := c.importVersions(ctx); err != nil {
		return err
	}
	// A registry does not delete a version that another references, so the referencing versions go first.
	for _, v := range slices.Backward(c.ordered) {
		if !v.Deleted {
			continue
		}
		err := c.target.do(ctx, http.MethodDelete, nil, new(any), "/subjects/%v/versions/%v", v.Subject, v.Version)
		if err != nil && !hasCode(err, sr.ErrSchemaVersionSoftDeleted.Code) {
			return fmt.Errorf("failed to soft-delete version %d of %s: %w", v.Version, phrase.Typed(v.Subject), err)
		}
	}
	if err := c.copyConfig(ctx); err != nil {
		return fmt.Errorf("failed to copy the global settings: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(c.subjects)) {
		if err := c.copyConfig(ctx, name); err != nil {
			return fmt.Errorf("failed to copy the settings of %s: %w", phrase.Typed(name), err)
		}
	}
	if err := c.reserveIDs(ctx); err != nil {
		return fmt.Errorf("failed to copy the highest id: %w", err)
	}
	// Once the target issues ids, a schema that was missed can no longer keep its own.
	if now, err := c.read(ctx); err != nil {
		return fmt.Errorf("failed to read the source again: %w", err)
	} else if !reflect.DeepEqual(now, c.subjects) {
		return errors.New("the source has changed during the copy")
	}
	if err := c.copyModes(ctx); err != nil {
		return err
	}
	return c.target.setMode(ctx, "READWRITE")
}

// reserveIDs keeps the target from issuing ids that the source has used for schemas that it does not show. The API
// cannot set the highest id, so it imports a schema under the next one, and deletes that permanently.
func (c *registryCopy) reserveIDs(ctx context.Context) error {
	var source struct{ MaxID int }
	highest := 0
	for _, v := range c.ordered {
		highest = max(highest, *v.ID)
	}
	if at := slices.IndexFunc(c.ordered, func(v *schemaVersion) bool { return !v.Deleted }); at >= 0 {
		asking := sr.WithParams(ctx, sr.RawParams(url.Values{"fetchMaxId": {"true"}}))
		if err := c.source.get(asking, &source, "/schemas/ids/%v", *c.ordered[at].ID); err != nil {
			return err
		}
	}
	if source.MaxID == 0 {
		c.note("the highest id of the source is unknown; check that the login may see all its subjects")
	}
	if source.MaxID <= highest {
		return nil
	}
	c.note("the source has used ids up to %d, but shows none above %d: they were deleted permanently, or the login may not see their subjects", source.MaxID, highest)
	const subject = "ottla.reserved.id"
	reserved := schemaVersion{ID: new(source.MaxID + 1), Schema: `{"type":"fixed","name":"Reserved","size":1}`}
	err := c.target.do(ctx, http.MethodPost, reserved, new(any), "/subjects/%s/versions", subject)
	if err != nil {
		taken := c.target.get(ctx, new(any), "/schemas/ids/%v", *reserved.ID) == nil
		if taken && hasCode(err, sr.ErrOperationNotPermitted.Code) {
			return nil // The target is beyond that id already.
		}
		return err
	}
	// The API deletes permanently only what has been soft-deleted.
	err = c.target.do(ctx, http.MethodDelete, nil, new(any), "/subjects/%s", subject)
	if err != nil && !hasCode(err, sr.ErrSubjectSoftDeleted.Code) {
		return err
	}
	return c.target.do(sr.WithParams(ctx, permanently), http.MethodDelete, nil, new(any), "/subjects/%s", subject)
}

// copyConfig copies the compatibility level and normalize, of a subject or globally. It names the other settings.
func (c *registryCopy) copyConfig(ctx context.Context, subject ...string) error {
	var config map[string]json.RawMessage
	err := c.source.setting(ctx, http.MethodGet, nil, &config, "config", subject...)
	if hasCode(err, sr.ErrSubjectNotFound.Code, sr.ErrSubjectLevelCompatibilityNotConfigured.Code) {
		return nil
	} else if err != nil {
		return err
	}
	owner := "the registry"
	if len(subject) > 0 {
		owner = subject[0]
	}
	copied := map[string]json.RawMessage{}
	for _, name := range slices.Sorted(maps.Keys(config)) {
		value := config[name]
		if isUnsetSetting(value) {
			continue
		}
		switch {
		case name == "compatibilityLevel" || name == "normalize":
			copied[strings.TrimSuffix(name, "Level")] = value
		case strings.HasSuffix(name, "RuleSet"):
			return fmt.Errorf("the rules in %s cannot be copied", name)
		default:
			c.note("the setting %s of %s is not copied", phrase.Typed(name), phrase.Typed(owner))
		}
	}
	if len(copied) == 0 {
		return nil
	}
	return c.target.setting(ctx, http.MethodPut, copied, new(any), "config", subject...)
}

// isUnsetSetting reports whether a value in a registry's configuration is the zero value of its type.
func isUnsetSetting(value json.RawMessage) bool {
	return slices.Contains([]string{"null", "false", `""`, "{}"}, string(value))
}
