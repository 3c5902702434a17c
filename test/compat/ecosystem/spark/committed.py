"""Prints the committed records of a topic, read by Spark as a table and as a stream.

Usage: committed.py BOOTSTRAP TOPIC JARS

Each line begins with "table" or "stream".
"""
import sys

from pyspark.sql import DataFrame, SparkSession

bootstrap, topic, jars = sys.argv[1:]
spark = (
    SparkSession.builder.master("local[2]")
    .config("spark.jars", jars)
    .config("spark.driver.memory", "512m")
    .config("spark.ui.enabled", "false")
    .config("spark.sql.shuffle.partitions", "2")
    .config("spark.driver.host", "127.0.0.1")
    .config("spark.driver.bindAddress", "127.0.0.1")
    .getOrCreate()
)
spark.sparkContext.setLogLevel("ERROR")
options: dict[str, str] = {
    "kafka.bootstrap.servers": bootstrap,
    "kafka.isolation.level": "read_committed",
    "subscribe": topic,
    "startingOffsets": "earliest",
}


def show(kind: str, records: DataFrame) -> None:
    for row in records.selectExpr("cast(value as string) as value").collect():
        print(kind, row.value, flush=True)


show("table", spark.read.format("kafka").options(**options).load())
stream = spark.readStream.format("kafka").options(**options).option("maxOffsetsPerTrigger", 700).load()
stream.writeStream.foreachBatch(lambda batch, _: show("stream", batch)).trigger(availableNow=True).start().awaitTermination()
