package usage

import "github.com/spf13/pflag"

// groupAnnotation is the annotation of a flag that holds the title of its group.
const groupAnnotation = "ottla_help_group"

// GroupFlags makes the help list the named flags under a title. The flags must exist.
func GroupFlags(flags *pflag.FlagSet, title string, names ...string) {
	for _, name := range names {
		if err := flags.SetAnnotation(name, groupAnnotation, []string{title}); err != nil {
			panic("BUG: " + err.Error())
		}
	}
}

// FlagGroup returns the title that GroupFlags has set for a flag, or "".
func FlagGroup(f *pflag.Flag) string {
	if titles := f.Annotations[groupAnnotation]; len(titles) > 0 {
		return titles[0]
	}
	return ""
}
