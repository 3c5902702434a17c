package sources

import (
	"fmt"
	"strings"

	"ottla/internal/base/clients"
	"ottla/internal/base/phrase"
)

// anonymous is the user of clients that do not authenticate.
const anonymous = "ANONYMOUS"

// Advice is the text that the CLI and the console show for a leak.
type Advice struct {
	Finding  string // identifies the leaking application
	Affected string // describes the other clients to which the quota applies
	// Trial and Enforce are shell-quoted arguments for the ottla command. Trial sets a quota that only counts the
	// batches that it would throttle, and Enforce sets one that throttles them. Enforce is empty if the leak cannot be
	// attributed to a user or client id.
	Trial, Enforce string
}

// Advice returns the advice for each application that leaks.
func (r *Report) Advice() (out []Advice) {
	for i := range r.Applications {
		if a := &r.Applications[i]; a.Leaks {
			advice := a.advice()
			advice.Finding += " Ottla's memory is not at risk."
			if r.ServingBrokers > 1 {
				advice.Affected += fmt.Sprintf(" Each broker applies the quota separately, so the cluster allows up to %d times the rate.", r.ServingBrokers)
			}
			out = append(out, advice)
		}
	}
	return out
}

// Caution explains the verdict VerdictBusy. It is empty for any other verdict.
func (r *Report) Caution() string {
	if r.Verdict != VerdictBusy {
		return ""
	}
	return fmt.Sprintf("%s producers were created in the last %d minutes. That is normal while many instances start. If it continues, it is a leak: look for rows that share an address or a topic.",
		phrase.Exact(float64(r.RecentIDs)), PaceMinutes)
}

// Scope says what the verdict VerdictQuiet does not rule out. It is empty for any other verdict.
func (r *Report) Scope() string {
	if r.Verdict != VerdictQuiet {
		return ""
	}
	return fmt.Sprintf("This covers only the last %d minutes. An investigation also finds a leak that is slow, new or paused.", PaceMinutes)
}

func (a *Application) advice() Advice {
	created := fmt.Sprintf("%s new producers in the last %d minutes", phrase.Exact(float64(a.RecentIDs)), PaceMinutes)
	if a.Source == (Source{}) {
		return Advice{
			Finding:  created + " came from more users and client ids than the broker can list.",
			Affected: "A default quota applies to every user. Unauthenticated clients share one limit.",
			Trial:    "quota set --default user producer_birth_rate_trial=1",
		}
	}
	who := "user " + a.User
	if a.ClientID != "" {
		who = "client id " + a.ClientID + " of " + who
	}
	if a.AddressCount > 0 {
		who += " at " + a.Where()
	}
	entity := "--user " + phrase.ShellWord(a.User)
	affected := "The quota is shared by all clients of this user."
	if a.quotaIsOnClientID() {
		entity = "--client-id " + phrase.ShellWord(a.ClientID)
		affected = "The quota is shared by all clients with this client id."
		if library := clients.DefaultOf(a.ClientID); library != "" {
			affected = "This client id is a default (" + library + "), so the quota also applies to every other application that sets none. It is safer to give the leaking application its own client id first."
		}
	} else if a.User == anonymous {
		affected = "The application has neither a user nor a fixed client id, so the quota applies to every client that does not log in."
	}
	affected += " Each affected client may wait for up to 10 seconds when it first writes to a partition. "
	return Advice{
		Finding:  created + " came from " + who + ".",
		Affected: affected + a.bystanderText(),
		Trial:    "quota set " + entity + " producer_birth_rate_trial=1",
		Enforce:  "quota set " + entity + " producer_birth_rate=1",
	}
}

func (a *Application) bystanderText() string {
	if a.BystanderCount == 0 {
		return "No other client is currently known to be affected."
	}
	if len(a.Bystanders) == 0 {
		return fmt.Sprintf("Other clients affected now: %d.", a.BystanderCount)
	}
	var names []string
	for i := range a.Bystanders {
		u := &a.Bystanders[i]
		name := Source{User: u.User, ClientID: u.ClientID, Address: u.Address}
		if name.ClientID == a.ClientID {
			name.ClientID = ""
		}
		text := name.String()
		if len(u.Topics) > 0 {
			text += ", writing to " + u.Topics[0].Name
		}
		names = append(names, text)
	}
	if more := a.BystanderCount - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return "Also affected now: " + strings.Join(names, "; ") + "."
}

// Where returns the application's most active address, and how many others it has.
func (a *Application) Where() string {
	switch {
	case len(a.Addresses) == 0:
		return ""
	case a.AddressCount > 1:
		return fmt.Sprintf("%s and %d more", a.Addresses[0], a.AddressCount-1)
	}
	return a.Addresses[0]
}

// quotaIsOnClientID reports whether the suggested quota is set on the client id rather than the user. The user is
// preferred, because a client can change its client id freely.
func (a *Application) quotaIsOnClientID() bool { return a.User == anonymous && a.ClientID != "" }

// QuotaSelects reports whether the quota suggested for this application would apply to the given source.
func (a *Application) QuotaSelects(other Source) bool {
	if a.quotaIsOnClientID() {
		return other.ClientID == a.ClientID
	}
	return other.User == a.User
}
