package postgres

import (
	"errors"
	"slices"
	"strings"
)

// grantsSQL returns a row for each statement that an administrator must run before the role can do a broker's work.
// Without USAGE on any schema of the search_path, it is unknown whether the table exists. A new schema belongs to the
// administrator, because only a superuser or a member of the role could create it with AUTHORIZATION.
var grantsSQL = newStatement(`
	SELECT format('GRANT %s ON %s.ottla_log TO %I', string_agg(p, ', '), c.relnamespace::regnamespace, current_user)
		FROM pg_class c, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) p
		WHERE c.oid = to_regclass('ottla_log') AND NOT has_table_privilege(c.oid, p) GROUP BY c.relnamespace
	UNION ALL SELECT format('GRANT CREATE ON SCHEMA %I TO %I', current_schema(), current_user)
		WHERE to_regclass('ottla_log') IS NULL AND NOT has_schema_privilege(current_schema(), 'CREATE')
	UNION ALL SELECT coalesce((
			SELECT format('GRANT USAGE, CREATE ON SCHEMA %I TO %I', nspname, current_user) FROM pg_namespace,
				regexp_split_to_table(current_setting('search_path'), ',') WITH ORDINALITY AS path (name, place)
			WHERE nspname = replace(btrim(name, ' "'), '$user', current_user) ORDER BY place LIMIT 1),
		format('CREATE SCHEMA IF NOT EXISTS %1$I; GRANT USAGE, CREATE ON SCHEMA %1$I TO %1$I; ' ||
			'ALTER ROLE %1$I SET search_path = %1$I', current_user))
		WHERE current_schema() IS NULL
	UNION ALL SELECT format('GRANT EXECUTE ON FUNCTION %s TO %I', oid::regprocedure, current_user) FROM pg_proc
		WHERE NOT has_function_privilege(oid, 'EXECUTE') AND pronamespace = 'pg_catalog'::regnamespace
			AND proname IN ('pg_logical_emit_message', 'pg_advisory_xact_lock')
			AND (proargtypes[2] = 'text'::regtype OR pronargs = 1)`)

// checkPrivileges returns a refusal that names the missing grants, if there are any. It changes nothing.
func (a *attempt) checkPrivileges() error {
	var grants []string
	_, err := a.transact(a.ctx, step{
		statement: grantsSQL,
		row: func(values [][]byte) error {
			grants = append(grants, string(slices.Concat(values...))+";")
			return nil
		},
	})
	if err != nil || len(grants) == 0 {
		return err
	}
	return privilegesError(strings.Join(grants, " "))
}

// privilegesError holds the statements that grant what the role lacks.
type privilegesError string

func (e privilegesError) Error() string {
	return "permission denied; as an administrator, run this in Ottla's database: " + string(e)
}

func lacksPrivileges(err error) bool { return errors.As(err, new(privilegesError)) }

// nameGrants replaces the error of a statement that was denied by one that names the grants, if it can find them.
func (a *attempt) nameGrants(err error) error {
	if !isRejection(err) || (!hasCode(err, insufficientPrivilege) && !hasCode(err, noSchema)) {
		return err
	}
	named := a.checkPrivileges()
	if lacksPrivileges(named) {
		return named
	}
	return err
}
