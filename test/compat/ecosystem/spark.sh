# Helpers that install and run PySpark with its Kafka connector. Source this after lib.sh.
kafka_jars
jars "$scenario/pom.xml" "$cache/spark"
installed kcat kcat librdkafka1
version=$(sed -n 's/.*spark-sql-kafka.*<version>\(.*\)<.version>.*/\1/p' "$scenario/pom.xml")
venv=$cache/spark-venv
if ! grep -q "^Version: $version$" "$venv"/lib/python3*/site-packages/pyspark-*.dist-info/METADATA 2>/dev/null; then
  log "installs pyspark $version"
  need_toolchain python3
  python3 -m venv "$venv"
  timeout 800 "$venv/bin/python" -m pip install -q "pyspark==$version" >"$work/pip.log" 2>&1 || { tail -3 "$work/pip.log"; exit 1; }
fi
# Omit the jars that Spark already includes in any version.
artifact() { sed 's#.*/##; s/-[0-9][0-9.]*\.jar$//'; }
own=$(ls "$venv"/lib/python3*/site-packages/pyspark/jars | artifact)
packages=$(for jar in "$cache"/spark/*.jar; do grep -qxF "$(artifact <<<"$jar")" <<<"$own" || echo "$jar"; done | paste -sd,)
# python_of_spark SCRIPT argument... runs a Python script that uses Spark.
python_of_spark() { timeout 200 env PYSPARK_PYTHON="$venv/bin/python" SPARK_LOCAL_IP=127.0.0.1 "$venv/bin/python" "$@"; }
