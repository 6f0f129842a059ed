//! Templates, CSV files and schemas, from the command line to the topic.

use super::*;

#[test]
fn a_dry_run_prints_three_records_from_files_as_windows_saves_them() {
    let (_broker, _, shop) = start();
    let template = "\u{feff}{\r\n  \"n\": {{seq}},\r\n  \"to\": \"{{csv name}}\",\r\n  \
        \"age\": {{csv age}}\r\n}\r\n";
    let table = "\u{feff}Name;Age\r\n\"Ann \"\"A;B\"\"\";31\r\nBob\u{1b}[2J;\r\n";
    let table = Vec::from_iter(table.encode_utf16().flat_map(u16::to_le_bytes));
    let [template, table] = [shop.save("order.json", template), shop.save("people.csv", table)];
    let flags =
        ["--value-template", &template, "--csv-file", &table, "--key-template={{csv name}}"];
    let refusal = shop.attempt("run --dry-run", &flags).stderr;
    assert!(String::from_utf8_lossy(&refusal).contains("pass --csv-separator ';'"));
    let output = shop.attempt("run --dry-run --csv-separator ;", &flags);
    let printed = String::from_utf8_lossy(&output.stdout);
    let values = Vec::from_iter(printed.lines().filter_map(|it| it.strip_prefix("  value: ")));
    let expected = [
        r#"{"n":1,"to":"Ann \"A;B\"","age":31}"#,
        r#"{"n":2,"to":"Bob\u001b[2J","age":null}"#,
        r#"{"n":3,"to":"Ann \"A;B\"","age":31}"#,
    ];
    assert_eq!(values, expected, "{output:?}");
    assert!(!printed.contains('\u{1b}') && printed.contains("35,000 records"), "{printed}");
    assert_eq!(shop.done("offsets get --topic orders"), "orders:0:0\norders:1:0\norders:2:0\n");
}

#[test]
fn records_of_each_format_are_generated_and_their_replies_decoded() {
    let (_broker, registry, shop) = start();
    let _service = Service::start(&shop.bootstrap, echo());
    register_order(&registry);
    let proto =
        "syntax = \"proto3\"; message Other {} message Order { int64 id = 1; Order next = 2; }";
    registry.register("proto", &json!({"schemaType": "PROTOBUF", "schema": proto}));
    let schema = json!({"type": "object", "properties": {"id": {"type": "string"}}}).to_string();
    registry.register("json", &json!({"schemaType": "JSON", "schema": schema}));
    registry.register("long", &json!({"schema": "\"long\""}));
    let template = r#"--value-template={"id": {{seq}}, "reference": {{uuid}}, "at": {{time ms}},
        "total": {{number 0.01 999.99}}, "state": "{{choice NEW,PAID}}",
        "note": null, "items": []}"#;
    let line = format!(
        "run --reply-topic=confirmations --rate=20 --duration=1 --warmup=0 --reply-timeout=120 \
         --registry={}",
        registry.url()
    );
    let cases = [
        &["--schema=orders-value", "--match=field:id"][..],
        &["--schema=orders-value:1", "--match=field:note"],
        &["--schema=orders-value", "--match=field:reference", template],
        &["--schema=orders-value", "--key-schema=long"],
        &["--schema=proto", "--message=Order", "--match=field:next.id"],
        &["--schema=json", "--match=field:id"],
    ];
    for flags in cases {
        assert_eq!(counts(&shop.measure(&line, flags)), [20, 0, 0], "{flags:?}");
    }
    let decode =
        format!("consume orders --from-beginning -e --decode --registry={}", registry.url());
    let lines = shop.done(&decode);
    let objects =
        lines.lines().filter(|it| serde_json::from_str::<Value>(it).is_ok_and(|it| it.is_object()));
    assert_eq!(objects.count(), 20 * cases.len());
}
