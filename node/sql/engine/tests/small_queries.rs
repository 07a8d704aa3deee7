//! A repeated query over a folder costs one listing and decodes no plan, and still sees each change of the folder.

use std::sync::Arc;

use super::mesh::Mesh;

const SUM: &str = "SELECT sum(x) AS total FROM 'lake/days'";

fn mesh() -> Arc<Mesh> {
    let mesh = Mesh::new(1);
    mesh.put("lake/days/1.csv", "x\n1\n2\n");
    mesh.put("lake/days/_SUCCESS", "x\n1000\n");
    mesh.put("lake/days-old/1.csv", "x\n1000\n");
    mesh
}

async fn check_sum(mesh: &Arc<Mesh>, total: u32) {
    let text = mesh.sql(SUM).await.unwrap().text();
    assert!(text.contains(&format!("| {total} ")), "{text}");
}

#[tokio::test]
async fn a_plain_folder_is_listed_once() {
    let mesh = mesh();
    for sql in [SUM, "SELECT sum(x) FROM 'lake/days/'", "SELECT sum(x) FROM lake"] {
        let before = mesh.store_calls();
        mesh.sql(sql).await.unwrap();
        assert_eq!(mesh.store_calls() - before, 2, "the listing, and the look for an object of that name: {sql}");
    }
}

#[tokio::test]
async fn a_repeated_query_decodes_no_plan() {
    let mesh = mesh();
    check_sum(&mesh, 3).await;
    let decoded = mesh.engines[0].decoded_plans();
    check_sum(&mesh, 3).await;
    assert!(decoded > 0 && mesh.engines[0].decoded_plans() == decoded);
}

#[tokio::test]
async fn a_repeated_query_sees_new_files_and_an_object_with_the_name_of_its_folder() {
    let mesh = mesh();
    check_sum(&mesh, 3).await;
    mesh.put("lake/days/more/2.csv", "x\n10\n");
    check_sum(&mesh, 13).await;
    mesh.put("lake/days/_temporary/3.csv", "x\n1000\n");
    check_sum(&mesh, 13).await;
    let mesh = self::mesh();
    mesh.put("lake/days", "a line\n");
    let text = mesh.sql("FROM 'lake/days'").await.map_or_else(|error| error.to_string(), |answer| answer.text());
    assert!(!text.contains("| x "), "{text}");
}

#[tokio::test]
async fn a_folder_that_becomes_part_of_a_lake_is_refused() {
    let signs = [(".hoodie/hoodie.properties", "Hudi"), ("more/_delta_log/00000000000000000000.json", "Delta")];
    for (path, format) in signs {
        let mesh = mesh();
        mesh.put("lake/days/more/2.csv", "x\n10\n");
        check_sum(&mesh, 13).await;
        mesh.put(&format!("lake/days/{path}"), "{}");
        let error = mesh.sql(SUM).await.err().unwrap().to_string();
        assert!(error.contains(format), "{error}");
    }
    let mesh = mesh();
    mesh.put("lake/cold/metadata/v1.metadata.json", "{}");
    let error = mesh.sql("FROM 'lake/cold/metadata'").await.err().unwrap().to_string();
    assert!(error.contains("Iceberg"), "{error}");
}

#[tokio::test]
async fn a_repeated_query_follows_its_macro_and_draws_new_values() {
    let mesh = mesh();
    for factor in [2, 3] {
        mesh.sql(&format!("CREATE OR REPLACE MACRO lake.scaled(x) AS {factor} * x")).await.unwrap();
        let text = mesh.sql("SELECT lake.scaled(sum(x)) AS total FROM 'lake/days'").await.unwrap().text();
        assert!(text.contains(&format!("| {} ", 3 * factor)), "{text}");
    }
    let draw = || mesh.sql("SELECT random() FROM 'lake/days'");
    assert_ne!(draw().await.unwrap().fingerprint, draw().await.unwrap().fingerprint);
}
