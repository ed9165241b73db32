//! Sequences during the restore of one table.

use alluvium_engine::backup::{RestorePoint, directory_url, extract_table};
use alluvium_engine::{Config, LoadMode, RegisterOptions};
use alluvium_types::{BucketPlace, Credentials};

use crate::support::{Lake, caller, schema};

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_table_advances_its_sequence_and_never_sets_it_back() {
    let lake = Lake::new().await;
    let execute = async |text: &str| drop(lake.node.execute(&caller(), text).await.expect(text));
    execute("CREATE SEQUENCE s START 100").await;
    execute("CREATE TABLE t (key TEXT NOT NULL, value BIGINT NOT NULL DEFAULT nextval('s'))").await;
    let place = BucketPlace {
        url: directory_url(&lake.root.path().join("backups")).expect("a URL"),
        endpoint: None,
        region: None,
        allow_http: false,
        credentials: Credentials::Environment,
    };
    lake.node.back_up(&place).await.expect("backs up");
    let scratch = Config::single(lake.root.path().join("scratch"));
    let scratch = Config { segment_bytes: 16 << 20, ..scratch };
    let (_, definitions) =
        extract_table(&scratch, &place, RestorePoint::Newest, "t").await.expect("extracts");

    for (name, meanwhile, next) in [("behind", 50, 100), ("ahead", 200, 200)] {
        execute("ALTER SEQUENCE s RESTART WITH 1").await;
        let mut loader = lake.node.loader(caller(), name, LoadMode::Append, "a backup");
        let options = RegisterOptions::keyed(&[]);
        loader.create_restored(schema(), options, definitions.clone()).await.expect("begins");
        execute(&format!("ALTER SEQUENCE s RESTART WITH {meanwhile}")).await;
        loader.finish().await.expect("commits");
        execute(&format!("INSERT INTO {name} (key) VALUES ('a')")).await;
        assert_eq!(lake.number(&format!("SELECT value FROM {name}")).await.expect("reads"), next);
    }
}
