"""Reads each directory of Parquet files with Spark and compares the values with pyarrow's.

usage: spark.py TABLES

Prints one line per directory: the type that Spark infers for the first column, or why Spark cannot
read it. Writes temporary files into the working directory.
"""

import os
import sys
from pathlib import Path

try:
    import pyarrow.compute as pc
    import pyarrow.parquet as pq
    from py4j.protocol import Py4JJavaError
    from pyspark.errors import PySparkException
    from pyspark.sql import SparkSession
except ImportError as missing:
    sys.exit(f"{missing.name} is missing; `cargo xtask test --all` installs it")

# A filter that makes Spark skip pages, and values within a page.
FIRST_ID, LAST_ID = 4_500, 24_300
KNOWN_ERRORS = {
    "PARQUET_TYPE_ILLEGAL": "unsupported type",
    "Unsupported encoding: BYTE_STREAM_SPLIT": "unsupported encoding",
}


def start():
    os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
    os.environ["SPARK_LOCAL_HOSTNAME"] = "localhost"
    # Where the launcher looks for the installation of pyspark.
    os.environ["PYSPARK_PYTHON"] = os.environ["PYSPARK_DRIVER_PYTHON"] = sys.executable
    settings = {
        "spark.driver.bindAddress": "127.0.0.1",
        "spark.driver.host": "127.0.0.1",
        "spark.ui.enabled": "false",
        "spark.ui.showConsoleProgress": "false",
        "spark.local.dir": str(Path.cwd()),
        "spark.sql.session.timeZone": "UTC",
        "spark.sql.parquet.outputTimestampType": "TIMESTAMP_MICROS",
    }
    return SparkSession.builder.master("local[1]").config(map=settings).getOrCreate()


def differences(frame, expected):
    """Returns the columns whose values in Spark differ from the expected ones."""
    output = Path.cwd() / "output"
    frame.write.mode("overwrite").parquet(str(output))
    actual = pq.read_table(output).sort_by("id")
    return [
        name
        for name in expected.column_names
        if not actual[name].cast(expected[name].type).equals(expected[name])
    ]


def check(spark, table):
    expected = pq.read_table(table).sort_by("id")
    filtered = expected.filter((pc.field("id") >= FIRST_ID) & (pc.field("id") <= LAST_ID))
    try:
        frame = spark.read.parquet(str(table))
        wrong = differences(frame, expected)
        wrong += differences(frame.where(frame.id.between(FIRST_ID, LAST_ID)), filtered)
    except (Py4JJavaError, PySparkException) as error:
        for text, reason in KNOWN_ERRORS.items():
            if text in str(error):
                return reason
        return f"failed: {error}"
    return f"wrong values in {wrong}" if wrong else frame.dtypes[0][1]


def main():
    spark = start()
    try:
        for table in sorted(Path(sys.argv[1]).iterdir()):
            print(f"{table.name}: {check(spark, table)}")
    finally:
        spark.stop()


main()
