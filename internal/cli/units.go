package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/usage"
)

// acceptUnits lets every duration flag of cmd and its subcommands take days and weeks, and every flag that counts bytes
// take a size such as 10MiB.
func acceptUnits(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		switch _, wrapped := f.Value.(durationValue); {
		case f.Value.Type() == "duration" && !wrapped:
			f.Value = durationValue{f.Value}
			if f.DefValue == "0s" {
				f.DefValue = "0" // The help omits this default, but recognizes 0s only for pflag's own type.
			}
		case strings.HasPrefix(f.Value.Type(), "int") && strings.Contains(f.Name, "bytes"):
			f.Value = bytesValue{f.Value}
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, c := range cmd.Commands() {
		acceptUnits(c)
	}
}

// durationValue extends a duration flag by the forms of phrase.ParseDuration.
type durationValue struct{ pflag.Value }

func (v durationValue) Set(text string) error {
	if v.Value.Set(text) == nil {
		return nil
	}
	length, negative := strings.CutPrefix(text, "-")
	d, err := phrase.ParseDuration(length)
	if err != nil {
		return errors.New("want a duration such as 30s, 5m or 7d")
	}
	if negative {
		d = -d
	}
	return v.Value.Set(d.String())
}

// bytesValue extends an integer flag by the forms of phrase.ParseBytes.
type bytesValue struct{ pflag.Value }

func (v bytesValue) Type() string { return "size" }

func (v bytesValue) Set(text string) error {
	if v.Value.Set(text) == nil {
		return nil
	}
	n, err := phrase.ParseBytes(text)
	if err != nil {
		return errors.New("want a number of bytes, or a size such as 512KiB or 10MiB")
	}
	return v.Value.Set(strconv.FormatInt(n, 10))
}

// withWords returns KEY=VALUE, followed by a duration or a size in words.
func withWords(key, value string) string {
	if words := phrase.Setting(key, value); words != "" {
		return fmt.Sprintf("%s=%s (%s)", key, value, words)
	}
	return key + "=" + value
}

// wordsSuffix returns the words to print after a value on stdout. Only a terminal gets them, because scripts read these
// lines too. For other output, see noteWords.
func wordsSuffix(terminal bool, key, value string) string {
	if words := phrase.Setting(key, value); terminal && words != "" {
		return "  (" + words + ")"
	}
	return ""
}

// notedMax is the number of values that noteWords explains.
const notedMax = 8

// noteWords explains durations and sizes in one line on stderr, unless a terminal has got them with wordsSuffix. It
// skips defaults, so that the line does not drown the output of grep.
func (f *clientFlags) noteWords(configs []configDescription) {
	var notes []string
	for _, c := range configs {
		if words := phrase.Setting(c.Name, c.Value); words != "" && !c.Default {
			notes = append(notes, phrase.Typed(c.Name)+": "+words)
		}
	}
	if !f.Env.Terminal && len(notes) > 0 && len(notes) <= notedMax {
		f.Confirm("(%s)", strings.Join(notes, ", "))
	}
}

// plausibleRetentionMin is the least retention, in milliseconds or bytes, that is accepted without a warning.
const plausibleRetentionMin = 1000

// warnOfMissingUnit warns of a retention whose number is so small that it was probably meant in days or gigabytes. set
// holds KEY=VALUE as typed.
func (f *clientFlags) warnOfMissingUnit(set []string) {
	for _, text := range set {
		key, value, _ := usage.KeyAndValue("", text) // The caller has reported the error.
		unit := map[string]string{"retention.ms": "d", "retention.bytes": "GiB"}[strings.TrimPrefix(key, "log.")]
		n, err := strconv.Atoi(value)
		isSmall := err == nil && n > 0 && n < plausibleRetentionMin
		if unit != "" && isSmall && !f.Env.Linked {
			f.PrintWarning(fmt.Sprintf("%s=%d means %s; for another unit, write it as in %[1]s=%[2]d%[4]s",
				key, n, phrase.Setting(key, value), unit))
		}
	}
}
