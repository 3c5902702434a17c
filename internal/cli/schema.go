package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/schema"
)

// registryCommand holds the flags of all commands below "ottla schema".
type registryCommand struct {
	clientFlags
	registry registryFlags
}

func newSchema(env *Env) *cobra.Command {
	f := &registryCommand{}
	cmd := &cobra.Command{
		Use:   "schema",
		Short: "List, show, register, check, delete and copy the schemas of a schema registry",
		Args:  usage.WantSubcommand,
		RunE:  usage.ShowHelp,
		Long: `List, show, register, check, delete and copy the schemas of a schema registry.

The commands use the built-in registry of the Ottla cluster at --bootstrap, through the Kafka
connection and with its login. With --schema-registry, they use any registry with Confluent's API.`,
	}
	f.Add(cmd, env)
	f.registry.add(cmd.PersistentFlags(), "schema-registry", "a schema registry")
	cmd.AddCommand(f.list(), f.show(), f.register(), f.check(), f.config(), f.delete(), f.copy())
	return cmd
}

// registryClient sends requests to a schema registry.
type registryClient struct{ *sr.Client }

// with runs fn with a client of the registry that the flags select.
func (f *registryCommand) with(ctx context.Context, fn func(registryClient) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	o, err := f.registry.options()
	if err != nil {
		return err
	}
	if o.Registry == "" {
		if o.BuiltIn, err = f.builtInRegistry(ctx); err != nil {
			return err
		} else if o.BuiltIn == nil {
			return errors.New("the cluster has no built-in schema registry: start Ottla with schema.registry.listener, or pass --schema-registry URL")
		}
	} else if f.Output != output.Text && f.Output != output.JSON {
		return exit.Usagef("--output %q: allowed: %s, %s", f.Output, output.Text, output.JSON)
	}
	client, err := schema.NewClient(o)
	if err != nil {
		return exit.Usage(err)
	}
	return fn(registryClient{client})
}

// registryError is a registry's refusal. It omits the rest of the response, in which a proxy might repeat the login.
type registryError struct{ response *sr.ResponseError }

func (e registryError) Error() string {
	if r := e.response; r.Message != "" {
		return fmt.Sprintf("%.4000s (error %d)", r.Message, r.ErrorCode)
	}
	return fmt.Sprintf("the schema registry responded with HTTP status %d; check its URL and the login", e.response.StatusCode)
}

// hasCode reports whether a registry has responded with one of the error codes.
func hasCode(err error, codes ...int) bool {
	refusal, is := errors.AsType[registryError](err)
	return is && slices.Contains(codes, refusal.response.ErrorCode)
}

// do sends a request. path has %v for each of the arguments, which are escaped.
func (c registryClient) do(ctx context.Context, method string, body, into any, path string, arguments ...any) error {
	for i, argument := range arguments {
		text := fmt.Sprint(argument)
		if strings.Trim(text, ".") == "" { // The path would lose it, and mean something else.
			return exit.Usagef("the subject %q is invalid", text)
		}
		arguments[i] = url.PathEscape(text)
	}
	err := c.Do(ctx, method, fmt.Sprintf(path, arguments...), body, into)
	if response, is := errors.AsType[*sr.ResponseError](err); is {
		return registryError{response}
	}
	if request, is := errors.AsType[*url.Error](err); is {
		return fmt.Errorf("%w: %w", schema.ErrUnavailable, request.Err)
	}
	return err
}

func (c registryClient) get(ctx context.Context, into any, path string, arguments ...any) error {
	return c.do(ctx, http.MethodGet, nil, into, path, arguments...)
}

// schemaVersion is a version of a subject, as the API and the JSON output have it.
type schemaVersion struct {
	Subject    string               `json:"subject,omitempty"`
	Version    int                  `json:"version,omitempty"`
	ID         *int                 `json:"id,omitempty"`
	GUID       string               `json:"guid,omitempty"`
	Deleted    bool                 `json:"deleted,omitempty"`
	Type       string               `json:"schemaType,omitempty"`
	References []sr.SchemaReference `json:"references,omitempty"`
	Metadata   json.RawMessage      `json:"metadata,omitempty"`
	RuleSet    json.RawMessage      `json:"ruleSet,omitempty"`
	Schema     string               `json:"schema"`
}

func (v *schemaVersion) id() string {
	if v.ID == nil {
		return "unknown"
	}
	return strconv.Itoa(*v.ID)
}

// printable returns the schema as a text that can be registered again. Characters that could control a terminal occur
// only in strings and comments, where their escapes mean the same.
func (v *schemaVersion) printable() string {
	var out strings.Builder
	text := schema.Indented(strings.TrimPrefix(v.Schema, "\ufeff"))
	for _, r := range strings.ReplaceAll(text, "\r\n", "\n") {
		switch {
		case unicode.IsGraphic(r) || r == '\n' || r == '\t':
			out.WriteRune(r)
		case utf16.RuneLen(r) == 1:
			fmt.Fprintf(&out, `\u%04x`, r)
		case v.Type == typeProtobuf:
			fmt.Fprintf(&out, `\U%08x`, r)
		default:
			high, low := utf16.EncodeRune(r)
			fmt.Fprintf(&out, `\u%04x\u%04x`, high, low)
		}
	}
	return out.String()
}

func (c registryClient) subjects(ctx context.Context) (names []string, err error) {
	err = c.get(ctx, &names, "/subjects")
	slices.Sort(names)
	return names, err
}

// numbers returns the versions of a subject in order, and marks those that are soft-deleted.
func (c registryClient) numbers(
	ctx context.Context, subject string, withDeleted bool,
) (versions []schemaVersion, err error) {
	var live, all []int
	err = c.get(ctx, &live, "/subjects/%v/versions", subject)
	if withDeleted && (err == nil || hasCode(err, sr.ErrSubjectNotFound.Code)) {
		err = c.get(sr.WithParams(ctx, sr.ShowDeleted), &all, "/subjects/%v/versions", subject)
	}
	slices.Sort(live)
	for _, number := range slices.Compact(slices.Sorted(slices.Values(append(all, live...)))) {
		_, isLive := slices.BinarySearch(live, number)
		versions = append(versions, schemaVersion{Subject: subject, Version: number, Deleted: !isLive})
	}
	return versions, err
}

// versions is like numbers, but also gets the schemas.
func (c registryClient) versions(ctx context.Context, subject string, withDeleted bool) ([]schemaVersion, error) {
	versions, err := c.numbers(ctx, subject, withDeleted)
	for i := 0; i < len(versions) && err == nil; i++ {
		v := &versions[i]
		// The response overwrites v, but the lists have already shown whether the version is deleted.
		deleted := versions[i].Deleted
		err = c.get(sr.WithParams(ctx, sr.ShowDeleted), v, "/subjects/%v/versions/%v", subject, v.Version)
		v.Deleted = deleted
	}
	return versions, err
}

func (f *registryCommand) list() *cobra.Command {
	deleted := false
	cmd := &cobra.Command{
		Use:     "list [SUBJECT]",
		Aliases: []string{"ls"},
		Short:   "List the subjects, or the versions of one",
		Args:    usage.WantArgs(0, 1, "at most one subject"),
		Example: `  ottla schema list
  ottla schema list orders-value --deleted`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			return f.with(ctx, func(c registryClient) error {
				if len(args) > 0 {
					return f.listVersions(cmd, c, args[0], deleted)
				}
				if deleted {
					ctx = sr.WithParams(ctx, sr.ShowDeleted)
				}
				names, err := c.subjects(ctx)
				if err != nil {
					return err
				} else if f.Output == output.JSON {
					return output.PrintJSON(cmd.OutOrStdout(), append([]string{}, names...)) // [] rather than null
				}
				var rows [][]string
				for _, name := range names {
					rows = append(rows, []string{name})
				}
				return output.PrintTable(cmd.OutOrStdout(), []string{"SUBJECT"}, rows)
			})
		},
	}
	cmd.Flags().BoolVar(&deleted, "deleted", false, "also list soft-deleted subjects or versions")
	return cmd
}

func (f *registryCommand) listVersions(cmd *cobra.Command, c registryClient, subject string, deleted bool) error {
	versions, err := c.versions(cmd.Context(), subject, deleted)
	if err != nil {
		return err
	} else if f.Output == output.JSON {
		return output.PrintJSON(cmd.OutOrStdout(), versions)
	}
	var rows [][]string
	for _, v := range versions {
		state := "live"
		if v.Deleted {
			state = "deleted"
		}
		rows = append(rows, []string{strconv.Itoa(v.Version), v.id(), cmp.Or(v.Type, typeAvro), state})
	}
	return output.PrintTable(cmd.OutOrStdout(), []string{"VERSION", "ID", "TYPE", "STATE"}, rows)
}

func (f *registryCommand) show() *cobra.Command {
	var version, id uint32
	cmd := &cobra.Command{
		Use:   "show {SUBJECT | --id ID}",
		Short: "Print a schema",
		Args:  usage.WantArgs(0, 1, "one subject, or --id"),
		Example: `  ottla schema show orders-value
  ottla schema show orders-value --version 2
  ottla schema show --id 17`,
		RunE: func(cmd *cobra.Command, args []string) error {
			byID := cmd.Flags().Changed("id")
			byVersion := cmd.Flags().Changed("version")
			bySubject := len(args) > 0
			if byID == bySubject || (byID && byVersion) {
				return exit.Usage(errors.New("specify either a subject and optionally --version, or --id"))
			}
			return f.with(cmd.Context(), func(c registryClient) (err error) {
				var v schemaVersion
				ctx := cmd.Context()
				switch {
				case byID:
					err = c.get(ctx, &v, "/schemas/ids/%v", id)
					v.ID = new(int(id))
				case byVersion:
					err = c.get(sr.WithParams(ctx, sr.ShowDeleted), &v, "/subjects/%v/versions/%v", args[0], version)
				default:
					err = c.get(ctx, &v, "/subjects/%v/versions/latest", args[0])
				}
				if err != nil {
					return err
				} else if f.Output == output.JSON {
					return output.PrintJSON(cmd.OutOrStdout(), v)
				}
				for _, to := range v.References {
					output.PrintLine(cmd.ErrOrStderr(), "references %s: version %d of %s",
						phrase.Typed(to.Name), to.Version, phrase.Typed(to.Subject))
				}
				_, err = io.WriteString(cmd.OutOrStdout(), v.printable())
				return err
			})
		},
	}
	cmd.Flags().Uint32Var(&version, "version", 0, "the version to print, instead of the latest")
	cmd.Flags().Uint32Var(&id, "id", 0, "the id of the schema, as records have it")
	return cmd
}

// registrySettings are those of a registry or a subject.
type registrySettings struct {
	Level     string `json:"compatibilityLevel"`
	Normalize bool   `json:"normalize,omitempty"`
	Mode      string `json:"mode"`
}

// setting sends a request for the "config" or the "mode" of a subject, or without one for the global one.
func (c registryClient) setting(
	ctx context.Context, method string, body, into any, kind string, subject ...string,
) error {
	if len(subject) == 0 {
		return c.do(ctx, method, body, into, "/%v", kind)
	}
	return c.do(ctx, method, body, into, "/"+kind+"/%v", subject[0])
}

func (c registryClient) setMode(ctx context.Context, mode string, subject ...string) error {
	return c.setting(ctx, http.MethodPut, map[string]string{"mode": mode}, new(any), "mode", subject...)
}

func (f *registryCommand) config() *cobra.Command {
	var level, mode string
	cmd := &cobra.Command{
		Use:     "config [SUBJECT]",
		Short:   "Show or set the compatibility level and the mode, of a subject or globally",
		Args:    usage.WantArgs(0, 1, "at most one subject"),
		Example: "  ottla schema config orders-value --compatibility FULL_TRANSITIVE",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			return f.with(ctx, func(c registryClient) error {
				if err := f.changeSettings(cmd, c, level, mode, args...); err != nil {
					return err
				}
				s, err := c.effectiveSettings(ctx, args...)
				if err != nil {
					return err
				} else if f.Output == output.JSON {
					return output.PrintJSON(cmd.OutOrStdout(), s)
				}
				return output.PrintTable(cmd.OutOrStdout(), []string{"COMPATIBILITY", "MODE"},
					[][]string{{s.Level, s.Mode}})
			})
		},
	}
	cmd.Flags().StringVar(&level, "compatibility", "",
		"set the `level`: BACKWARD, FORWARD or FULL, each optionally with _TRANSITIVE, or NONE")
	cmd.Flags().StringVar(&mode, "mode", "", "set the `mode`: READWRITE, READONLY or IMPORT")
	return cmd
}

// changeSettings applies the flags of "ottla schema config" to a subject, or without one to the registry.
func (f *registryCommand) changeSettings(
	cmd *cobra.Command, c registryClient, level, mode string, subject ...string,
) error {
	ctx := cmd.Context()
	owner := "the registry"
	if len(subject) > 0 {
		owner = "subject " + phrase.Typed(subject[0])
		if err := c.warnIfMistaken(ctx, cmd.ErrOrStderr(), subject[0]); err != nil {
			return err
		}
	}
	if cmd.Flags().Changed("mode") {
		if err := c.setMode(ctx, strings.ToUpper(mode), subject...); err != nil {
			return err
		}
		f.Confirm("Set the mode of %s to %s.", owner, strings.ToUpper(mode))
	}
	if cmd.Flags().Changed("compatibility") {
		body := map[string]string{"compatibility": strings.ToUpper(level)}
		if err := c.setting(ctx, http.MethodPut, body, new(any), "config", subject...); err != nil {
			return err
		}
		f.Confirm("Set the compatibility level of %s to %s.", owner, strings.ToUpper(level))
	}
	return nil
}

// effectiveSettings returns the settings that apply to a subject, or without one the global settings.
func (c registryClient) effectiveSettings(ctx context.Context, subject ...string) (s registrySettings, err error) {
	ctx = sr.WithParams(ctx, sr.DefaultToGlobal)
	// The two responses fill different fields of s.
	for _, kind := range []string{"config", "mode"} {
		if err := c.setting(ctx, http.MethodGet, nil, &s, kind, subject...); err != nil {
			return s, err
		}
	}
	return s, nil
}

var permanently = sr.RawParams(url.Values{"permanent": {"true"}})

func (f *registryCommand) delete() *cobra.Command {
	var version uint32
	permanent := false
	cmd := &cobra.Command{
		Use:   "delete SUBJECT",
		Short: "Delete a subject, or one of its versions",
		Args:  usage.WantArgs(1, 1, "one subject"),
		Long: `Delete a subject, or one of its versions.

The deletion is soft: the versions are no longer listed, but records that have their ids can still
be read. Repeat the command with --permanent to remove them. Such records then become unreadable.`,
		Example: `  ottla schema delete orders-value --version 2
  ottla schema delete orders-value`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			return f.with(ctx, func(c registryClient) (err error) {
				if permanent {
					ctx = sr.WithParams(ctx, permanently)
				}
				deleted := []int{int(version)}
				if cmd.Flags().Changed("version") {
					err = c.do(ctx, http.MethodDelete, nil, new(any), "/subjects/%v/versions/%v", args[0], version)
				} else {
					err = c.do(ctx, http.MethodDelete, nil, &deleted, "/subjects/%v", args[0])
				}
				if hasCode(err, sr.ErrSubjectNotSoftDeleted.Code, sr.ErrSchemaVersionNotSoftDeleted.Code) {
					return fmt.Errorf("%w\nRun the command without --permanent first", err)
				} else if err != nil {
					return err
				} else if f.Output == output.JSON {
					return output.PrintJSON(cmd.OutOrStdout(), map[string]any{
						"subject": args[0], "versions": deleted, "permanent": permanent,
					})
				}
				how := "soft-deleted"
				if permanent {
					how = "permanently deleted"
				}
				output.PrintLine(cmd.OutOrStdout(), "%s %s of %s",
					how, phrase.Plural(float64(len(deleted)), "version", "versions"), phrase.Typed(args[0]))
				return nil
			})
		},
	}
	cmd.Flags().Uint32Var(&version, "version", 0, "delete only this version")
	cmd.Flags().BoolVar(&permanent, "permanent", false, "remove what was soft-deleted before; this cannot be undone")
	return cmd
}
