package connection

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/userfile"
)

// unsecuredPrefix starts the JAAS options of the unsigned tokens that Kafka's default login handler makes for tests.
const unsecuredPrefix = "unsecuredLogin"

// wantsUnsecured reports whether the Java client would make an unsigned token.
func (s *Settings) wantsUnsecured(login userfile.JAAS) bool {
	principal := cmp.Or(login.Options[unsecuredPrefix+"PrincipalClaimName"], "sub")
	return !s.portable && s.values[TokenURLKey]+s.values[keyLoginHandler] == "" &&
		login.Options[unsecuredPrefix+"StringClaim_"+principal] != ""
}

// unsecuredTokens returns a source of unsigned tokens with the claims in the JAAS options.
func unsecuredTokens(options map[string]string) (tokenSource, error) {
	lifetime, err := strconv.ParseInt(cmp.Or(options[unsecuredPrefix+"LifetimeSeconds"], "3600"), 10, 32)
	if err != nil || lifetime <= 0 {
		return nil, errors.New(unsecuredPrefix + "LifetimeSeconds: want a positive number")
	}
	claims := map[string]any{}
	for _, option := range slices.Sorted(maps.Keys(options)) {
		value := options[option]
		rest, ours := strings.CutPrefix(option, unsecuredPrefix)
		kind, name, _ := strings.Cut(rest, "_")
		notClaims := []string{"LifetimeSeconds", "PrincipalClaimName", "ScopeClaimName", "Extension"}
		if !ours || slices.Contains(notClaims, kind) {
			continue
		}
		switch {
		case name == "iat", name == "exp":
			return nil, fmt.Errorf("%s: this claim cannot be set; use %sLifetimeSeconds", printable(option), unsecuredPrefix)
		case kind == "StringClaim":
			claims[name] = value
		case kind == "NumberClaim":
			claims[name] = json.Number(value)
		case kind == "ListClaim": // The first character is the separator.
			claims[name] = []string{}
			if len(value) > 1 {
				claims[name] = strings.Split(value[1:], value[:1])
			}
		default:
			return nil, fmt.Errorf("unknown option %q", printable(option))
		}
	}
	if _, err := json.Marshal(claims); err != nil {
		return nil, errors.New(unsecuredPrefix + "NumberClaim: want a number")
	}
	return newTokenCache(func(context.Context) (token, error) {
		now := time.Now().Unix()
		// The cache runs one fetch at a time.
		claims["iat"] = now
		claims["exp"] = now + lifetime
		payload, err := json.Marshal(claims)
		encode := base64.RawURLEncoding.EncodeToString
		return newToken(encode([]byte(`{"alg":"none"}`)) + "." + encode(payload) + "."), err
	}), nil
}
