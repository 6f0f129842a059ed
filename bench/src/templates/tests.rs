//! Templates and tables, without a broker or a registry.

use std::collections::BTreeSet;

use serde_json::Value;

use super::*;
use crate::{csv_rows::Separator, quantity::Parsed};

const COMMA: Separator = Separator::COMMA;

fn render_as(text: &str, format: Format, table: &Table, index: u64) -> Parsed<String> {
    let mut shared = Shared { table: table.clone(), ..Shared::default() };
    shared.names.add(text)?;
    let source = Source { origin: String::new(), text: text.to_owned(), format };
    let field =
        field(("value", Some(&source)), None, None, &shared).map_err(|it| it.to_string())?;
    let mut made = Made::default();
    field.expect("a template").make(&mut draw(Identity::new(7), 1, index), &mut made)?;
    Ok(made.text().to_owned())
}

fn render(text: &str, table: &Table, index: u64) -> Parsed<String> {
    render_as(text, Format::Auto, table, index)
}

fn plain(text: &str, index: u64) -> String {
    render(text, &Table::default(), index).expect(text)
}

#[test]
fn a_unique_value_leads_back_to_its_record_and_only_in_its_own_load() {
    let mut random = Random::new(1);
    for _ in 0..2_000 {
        let [own, other] = [random.bits(), random.bits()].map(Identity::new);
        let index = random.bits() >> (24 + random.below(40));
        let mut uuid = String::new();
        own.push_uuid(index, random.bits(), &mut uuid);
        assert!(uuid.len() == 36 && &uuid[14..15] == "4" && "89ab".contains(&uuid[19..20]));
        let id = own.id(index);
        assert!(id < 1 << 53);
        for text in [format!("x-{uuid}!"), uuid.to_uppercase(), format!("{{\"n\":12,\"id\":{id}}}")]
        {
            assert_eq!(own.find(text.as_bytes()), Some(index), "{text}");
            assert!(other.find(text.as_bytes()).is_none_or(|it| it != index), "{text}");
        }
        assert_eq!(own.find(&id.to_be_bytes()), Some(index));
        let noise = Vec::from_iter((0..random.below(80)).map(|_| b"0a-\xff"[random.below(4)]));
        assert_eq!(own.find(&noise), None);
    }
}

#[test]
fn each_placeholder_gives_its_kind_of_value() {
    assert_eq!(
        plain("{{seq}} {{ seq -5 }} {{number 7 7}} {{number -0.05 -0.05}}", 2),
        "3 -3 7 -0.05"
    );
    let all = |text: &str| BTreeSet::from_iter((0..200).map(|index| plain(text, index)));
    assert_eq!(Vec::from_iter(all("{{number 0.9 1.1}}")), ["0.9", "1.0", "1.1"]);
    assert_eq!(Vec::from_iter(all("{{choice a, b c}}{{choice ,|}}")), ["a", "a,", "b c", "b c,"]);
    assert_eq!(all("{{number -9223372036854775808 9223372036854775807}}").len(), 200);
    assert_eq!(Vec::from_iter(all("{{choice {a}|{b}}}")), ["{a}", "{b}"]);
    let uuids = plain("{{uuid}} {{uuid}} {{uuid customer}}", 0);
    assert!(uuids[..36] == uuids[37..73] && uuids[..36] != uuids[74..], "{uuids}");
    let times = plain("{{time}} {{time s}} {{time ms}} {{time us}}", 0);
    assert_eq!(Vec::from_iter(times.split(' ').map(str::len)), [24, 10, 13, 16], "{times}");
}

#[test]
fn numbers_and_times_have_their_formats_and_a_name_has_one_value() {
    assert_eq!(plain("{{seq %04d}} {{seq 254 %x}} {{number 10 10 %02X}}", 1), "0002 ff 0A");
    assert_eq!(plain("[{{seq %02d}}, {{time \"%%\" %z}}]", 0), r#"["01", "\"%\" +0000"]"#);
    assert_eq!(plain("{{choice a=1:2}} {{weighted 12:30: 5%}}", 0), "a=1:2 12:30");
    let text = "{{a}} {{a = number 1 1000000}} {{b = number 1 1000000}} {{number 1 1000000}}";
    let records = Vec::from_iter((0..50).map(|index| plain(text, index)));
    let words = Vec::from_iter(records.iter().flat_map(|it| it.split(' ')));
    assert!(words.chunks(4).all(|it| it[0] == it[1]), "{records:?}");
    assert_eq!(BTreeSet::from_iter(words).len(), 150);
}

#[test]
fn skewed_numbers_follow_the_law_of_zipf() {
    let mut random = Random::new(1);
    for skew in [0.3, 1.0, 1.5, 10.0] {
        let range = numbers::Range::parse(&["1", "5", "skew", &skew.to_string()]).expect("a range");
        let drawn = Vec::from_iter((0..40_000).map(|_| range.draw(&mut random)));
        let weights = [1.0_f64, 2.0, 3.0, 4.0, 5.0].map(|it| it.powf(-skew));
        for (number, weight) in (0..).zip(weights) {
            let share = drawn.iter().filter(|it| **it == number).count() as f64 / 40_000.0;
            assert!((share - weight / weights.iter().sum::<f64>()).abs() < 0.01, "{skew}: {share}");
        }
    }
    let widest = plain("{{number -9223372036854775808 9223372036854775807 skew 0.01}}", 0);
    assert!(widest.parse::<i64>().is_ok(), "{widest}");
}

#[test]
fn json_stays_valid_whatever_a_cell_holds_and_other_text_is_not_escaped() {
    let cell = "a \"b\" \\ \n\t\u{1} é {{seq}}";
    let file = format!("text,flag\n\"{}\",TRUE\n", cell.replace('"', "\"\""));
    let table = Table::parse(&file, COMMA, &["text", "flag"]).expect("a table");
    let text = r#"{"a\"": "<{{csv text}}>", "b": {{csv flag}}, "c": {"d": {{uuid}}}}"#;
    let json: Value = serde_json::from_str(&render(text, &table, 0).expect(text)).expect("JSON");
    assert_eq!((&json["a\""], &json["b"]), (&format!("<{cell}>").into(), &true.into()));
    assert!(json["c"]["d"].is_string());
    assert_eq!(
        render_as("[INFO] \"{{csv text}}\"", Format::Text, &table, 0),
        Ok(format!("[INFO] \"{cell}\""))
    );
}

#[test]
fn a_mistake_in_a_template_is_named_with_its_line() {
    let table =
        Table::parse("price,zip\n1,2\n\"12,50\",007\n", COMMA, &["price", "zip"]).expect("a table");
    for (text, cause) in [
        ("a\n{{seq", "line 2: a placeholder lacks"),
        ("[ { \"a\": 1, } ]", "does not give valid JSON"),
        ("{{number 5 1}}", "the least and the greatest"),
        ("{{time days}}", "s, ms or us"),
        ("{{time %Y-%}}", "a format of strftime"),
        ("{{number 1 5 skew -1}}", "a skew up to 10"),
        ("{{number 1.0 5 %03d}}", "for whole numbers a format"),
        ("{{seq %0999999999d}}", "or a format"),
        ("{{weighted a:1,b}}", "a weight after each choice"),
        ("{{weighted a:0,b:0}}", "a weight after each choice"),
        ("{{a = seq}}\n{{a = id}}", "line 2: {{a = id}}: a is defined already"),
        ("{{user = seq}} {{usre}}", "or a name that"),
        ("[INFO] {{seq}}", "pass --value-format text"),
        ("{\n\"a\": 1,\n}", "line 3: the template does not give valid JSON"),
        ("{\"a\": {{choice x,y}}}", "put the placeholder in quotes"),
        ("{\"a\": {{csv price}}}", "line 3 of --csv-file, the price 12,50"),
        ("{\"a\": {{csv zip}}}", "put the placeholder in quotes"),
    ] {
        let refusal = render(text, &table, 0).expect_err(text);
        assert!(refusal.contains(cause), "{refusal}");
    }
}

#[test]
fn a_table_is_read_as_people_save_it() {
    let column = |text: &str, separator: &str| {
        let table = Table::parse(text, separator.parse()?, &["name"])?;
        Ok::<_, String>(Vec::from_iter(table.column("name").map(|it| it.1)).join("/"))
    };
    for (text, separator) in [
        ("id,name\n1,Ann\n2,\"Bob, Jr.\"\n", ","),
        ("sep=;\nid;Name;\n1;Ann;\n;;\n2;Bob, Jr.;", ";"),
        ("Customers\n\nid\t name \n1\tAnn\nid\t name \n2\tBob, Jr.\n", "tab"),
        ("name|id\nAnn|1\nBob, Jr.|2\n", "|"),
        ("name\nAnn\nBob, Jr.\n", ";"),
    ] {
        assert_eq!(column(text, separator).as_deref(), Ok("Ann/Bob, Jr."), "{text}");
        let is_named = column(text, ",").is_err_and(|it| it.contains("pass --csv-separator"));
        assert_eq!(is_named, separator != ",", "{text}");
    }
    for (text, cause) in [
        ("id,nmae\n1,a\n", "no header has the columns name"),
        ("id,name\n", "no row"),
        ("id,name\n\n1,a,b\n", "line 3: the row has more cells"),
        ("id,name\n1\n", "line 2: the row has fewer cells"),
        ("id,name\n1,\"a\n2,b\n", "line 2: a quote is not closed"),
        ("name,name\n1,a\n", "two columns"),
    ] {
        let read = column(text, ",");
        assert!(read.as_ref().is_err_and(|it| it.contains(cause)), "{text}: {read:?}");
    }
}

#[test]
fn no_text_makes_a_template_or_a_table_panic() {
    let pieces =
        ["{{", "}}", "{", "}", "\"", "\\", "csv a", "a", ",", "\n", "number 1 2", "é", "[", " "];
    let mut random = Random::new(3);
    let mut accepted = 0;
    for _ in 0..20_000 {
        let text =
            String::from_iter((0..random.below(9)).map(|_| pieces[random.below(pieces.len())]));
        let table =
            Table::parse(&text, COMMA, &["a"]).or_else(|_| Table::parse("a\n1", COMMA, &["a"]));
        let is_known = Template::columns(&text, &syntax::Names::default())
            .is_ok_and(|it| it.iter().all(|it| it == "a"));
        accepted += u32::from(is_known && render(&text, &table.expect("a table"), 5).is_ok());
    }
    assert!(accepted > 1_000, "{accepted}");
}
