//! The versions of the Python packages that tests and benchmarks use.

/// Readers of Parquet, a server of S3 and clients of Postgres and Flight SQL that are not ours: the interoperability tests work with them.
pub(crate) const PYTHON_PINS: [(&str, &str); 18] = [
    ("ruff", "0.17.9"),
    ("mypy", "2.5.0"),
    ("pyarrow", "27.0.0"),
    ("pylance", "11.0.0"),
    ("lancedb", "0.40.0"),
    ("polars", "2.2.0"),
    ("duckdb", "2.0.0"),
    ("moto[server]", "5.2.7"),
    ("psycopg[binary]", "3.3.11"),
    ("asyncpg", "0.32.0"),
    ("psycopg2-binary", "2.9.13"),
    ("pgvector", "0.5.1"),
    ("pymysql", "1.2.4"),
    ("sqlalchemy", "2.1.11"),
    ("pandas", "3.1.2"),
    ("adbc-driver-manager", "1.13.0"),
    ("adbc-driver-flightsql", "1.13.0"),
    ("deltalake", "1.8.0"),
];

/// What only the long tests and the benchmarks need.
pub(crate) const LONG_PINS: [(&str, &str); 2] =
    [("tpchgen-cli", "4.0.0"), ("schemathesis", "4.32.5")];

/// The data generator and the queries of TPC-DS.
pub(crate) const TPCDS_PINS: [(&str, &str); 2] =
    [("tpcgen-cli", "4.0.0"), ("duckdb-extension-tpcds", "2.0.0")];

/// The Kubernetes schemas, against which the manifests are checked.
pub(crate) const KUBERNETES_PINS: [(&str, &str); 1] = [("kubernetes-validate", "1.37.0")];

/// Spark, which reads our Parquet files in the full test run.
pub(crate) const SPARK_PINS: [(&str, &str); 1] = [("pyspark", "4.0.5")];

/// DuckDB with its reader of Delta Lake, which there is for this version only: it lies apart from the newer one.
pub(crate) const DUCKDB_PINS: [(&str, &str); 3] =
    [("duckdb", "1.5.5"), ("duckdb-extensions", "1.5.5"), ("duckdb-extension-delta", "1.5.5")];

/// What the Python package needs besides pyarrow, and what builds and tests it.
pub(crate) const PACKAGE_PINS: [(&str, &str); 9] = [
    ("eventsourcing", "9.5.6"),
    ("googleapis-common-protos", "1.76.1"),
    ("grpcio", "1.86.1"),
    ("hatchling", "1.33.0"),
    ("msgspec", "0.23.0"),
    ("protobuf", "7.37.1"),
    ("pycryptodome", "4.8.1"),
    ("pytest", "9.2.0"),
    ("tqdm", "4.70.2"),
];
