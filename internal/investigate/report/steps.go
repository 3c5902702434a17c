package report

import (
	"slices"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/evidence"
)

// Step is one numbered action in the report.
type Step struct {
	id      string // the remedy's id
	Number  int
	Title   string
	Text    []string // the step's effect and risk
	Repairs Table    // one row per leak: its name, the fix, and a command that prints details
	Command string
	More    []Note // details that are hidden or collapsed by default
}

// Note is a labelled part of a step. Exactly one of Text, Command and Code is set.
type Note struct {
	Label               string
	Text, Command, Code string
}

// addSteps adds the verdict's remedies to the view as numbered steps. The result maps a leak's name to the number of
// the first step that shows how to identify its application.
func (out *View) addSteps(v *diagnose.Verdict) map[string]int {
	finds := map[string]int{}
	repairs := -1
	var useless []string
	out.NoHelp.Title = "Measures that do not help"
	for i := range v.Remedies {
		switch r := &v.Remedies[i]; {
		case r.Kind == advice.KindUseless:
			out.NoHelp.Rows = append(out.NoHelp.Rows, []string{phrase.Capital(r.Title), r.Why})
			if r.Priority != "" {
				useless = append(useless, r.Title)
			}
		case r.Priority == "":
			out.Further = append(out.Further, stepOf(r))
		case r.Kind == advice.KindRepair && r.Leak != "":
			// All repairs share one step, at the place of the first.
			if repairs < 0 {
				repairs = len(out.Steps)
				out.Steps = append(out.Steps, Step{})
			}
			out.Steps[repairs].addRepair(r)
		default:
			out.Steps = append(out.Steps, stepOf(r))
			if r.Kind == advice.KindWho && finds[r.Leak] == 0 {
				finds[r.Leak] = len(out.Steps)
			}
		}
	}
	// The further steps continue the numbers of the others, which are known only now.
	for i := range out.Steps {
		out.Steps[i].Number = i + 1
	}
	for i := range out.Further {
		out.Further[i].Number = len(out.Steps) + i + 1
	}
	if len(useless) == 1 {
		out.Useless = phrase.Capital(useless[0]) + " does not help."
	} else if len(useless) > 1 {
		out.Useless = phrase.Capital(phrase.List(useless)) + " do not help."
	}
	out.FurtherNotes = furtherNotes(v)
	return finds
}

func stepOf(r *diagnose.Remedy) Step {
	s := Step{id: r.ID, Title: r.Title, Command: r.Command}
	check := r.Check
	if r.Priority == advice.Now {
		s.Title = "NOW: " + uncapital(r.Title)
	}
	if r.Needs != "" {
		s.Text = append(s.Text, "The account of this scan may not run this step. It needs "+r.Needs+".")
	}
	if r.Effect != "" {
		s.Text = append(s.Text, r.Effect)
	}
	if r.Risk != "" {
		s.Text = append(s.Text, "Risk: "+uncapital(r.Risk))
	}
	// A step without a command shows its check instead.
	if s.Command == "" {
		s.Command = check
		check = ""
	}
	s.note(
		Note{Label: "Why", Text: r.Why},
		Note{Label: "In the application", Code: r.Code},
		Note{Label: "Undo", Command: r.Undo},
		Note{Label: "Check", Command: check},
	)
	return s
}

// addRepair adds a row to the step that lists all repairs.
func (s *Step) addRepair(r *diagnose.Remedy) {
	s.Title = "Have the owners repair the applications."
	if s.Repairs.Rows == nil {
		s.Title = "Have the owner repair the application."
	}
	s.Repairs.Rows = append(s.Repairs.Rows, []string{r.Leak, r.Effect, r.Command})
	s.note(
		Note{Label: r.Leak, Text: strings.TrimSpace(r.Title + " " + r.Why)},
		Note{Label: "Risk", Text: r.Risk},
		Note{Label: "In the application", Code: r.Code},
	)
}

// note adds the notes that are not empty.
func (s *Step) note(notes ...Note) {
	s.More = append(s.More, slices.DeleteFunc(notes, func(n Note) bool { return n.Text+n.Command+n.Code == "" })...)
}

func furtherNotes(v *diagnose.Verdict) (notes []string) {
	has := func(is func(diagnose.Remedy) bool) bool { return slices.ContainsFunc(v.Remedies, is) }
	if has(func(r diagnose.Remedy) bool { return strings.Contains(r.Command, "ottla kafka-") }) {
		notes = append(notes, "To use Kafka's own scripts (2.6 and later), remove the word ottla before their names.")
	}
	confirmed := slices.ContainsFunc(v.Suspects, func(t diagnose.Topic) bool {
		return t.Confidence == evidence.Confirmed && !t.Minor
	})
	requested := has(func(r diagnose.Remedy) bool { return r.Priority == advice.Requested })
	if confirmed && v.Level != diagnose.Healthy && !requested {
		notes = append(notes, "Blocking or deleting a topic loses records. --remedies-for TOPIC prints those commands.")
	}
	return notes
}
