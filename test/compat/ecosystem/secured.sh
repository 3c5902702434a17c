# A broker that allows users only what access rules say, for the scenarios that need one; sourced before lib.sh. The scenario runs with the
# environment of `test/harness/run.sh with`. Who connects to $BOOTSTRAP, without a login, may do everything.
compat=$(dirname "${BASH_SOURCE[0]}")/..
[ -n "${SECRETS:-}" ] || exec "$compat/../harness/run.sh" with "${OTTLA:-$compat/../../bin/ottla}" \
  authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer super.users=User:ANONYMOUS -- "$0" "$@"
export NEW_PASSWORD=rights-are-few # of users that `ottla user add` makes

# page SECTION prints the commands in that section of docs/security.md.
page() { awk -v section="## $1" '/^## / {on = $0 == section} on && /^ottla /' "$compat/../../docs/security.md"; }
# typed COMMAND runs one of them as its reader does, who has the file admin.properties.
typed() { (cd "$SECRETS" && ottla() { "$OTTLA" "$@"; } && eval "$1") >>"$work/ottla.log" 2>&1 || { tail -2 "$work/ottla.log"; return 1; }; }
# granted runs all commands of the array commands.
granted() {
  local command
  for command in "${commands[@]}"; do typed "$command" || return; done
}
# right COMMAND says what the command allows.
right() { sed 's/.* --user [^ ]* //; s/ --config .*//' <<<"$1"; }
# login USER prints how he connects, as lines of a client.properties.
login() { sed "s/username=.*/username=\"$1\" password=\"$NEW_PASSWORD\";/" "$SECRETS/admin.properties"; }

# unhindered USER fails if the broker has refused him anything.
unhindered() { ! grep -o "access refused.* principal=User:$1 .*" "$BROKER_LOG"; }
# misses COMMAND LOG [command...] takes the rules away that a command has added, until the log speaks of it, and gives them back. What follows
# is run again and again, so that there is something to refuse.
misses() {
  local command=$1 log=$2 from code=0
  shift 2
  from=$(($(stat -c %s "$log") + 1))
  says() { "$@" && tail -c "+$from" "$log" | grep -iE 'not authorized|authorization ?(failed|exception)' >"$work/said"; }
  typed "${command/ acl add / acl remove }" || return
  await 60 says "${@:-true}" || { echo "nothing in its log speaks of it"; code=1; }
  typed "$command" && return $code
}
