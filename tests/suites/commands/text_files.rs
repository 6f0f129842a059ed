//! Properties, CSV and JSON files give the same result however an editor or a spreadsheet saved
//! them, or a message that names the cause.

use std::{fs, process::Output};

use millrace_engine::{
    config::parse_properties,
    text::{self, FileKind},
};
use millrace_net::client::{
    admin::Admin,
    config::{Acks, ClientConfig, ConsumerConfig, IsolationLevel, OffsetReset, ProducerConfig},
    group::{Committed, Offsets},
};
use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    command::{done, done_saying, failed, run},
    random::Random,
};

const SEED: u64 = 22;

/// The number of forms that [`saved`] has.
const FORMS: usize = 4 * 3;

/// `text` in one of four encodings, with one of three line ends.
fn saved(text: &str, form: usize) -> Vec<u8> {
    let text = text.replace('\n', ["\n", "\r\n", "\r"][form % 3]);
    let text = if form / 3 > 0 { format!("\u{feff}{text}") } else { text };
    match form / 3 {
        0 | 1 => text.into_bytes(),
        2 => text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        _ => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    }
}

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[random.below(choices.len())]
}

/// Text with the characters that mean something to CSV, a spreadsheet or a terminal.
fn awkward_text(random: &mut Random) -> String {
    let letters: Vec<char> = "=+-@'\\nu{}1,;\" \t\r\n\u{1b}\u{202e}\u{feff}é订😀".chars().collect();
    (0..random.between(1, 6)).map(|_| pick(random, &letters)).collect()
}

/// A broker with the topic `orders`, of 3 partitions with 2,000 records each.
fn start() -> Broker {
    let broker = Broker::start(Options::default().with_shards(1));
    done(&broker, &["topics", "create", "--topic", "orders", "--partitions", "3"], "");
    for partition in ["0", "1", "2"] {
        let produce = ["produce", "--topic", "orders", "--partition", partition];
        done_saying(&broker, &produce, &"x\n".repeat(2000));
    }
    broker
}

/// Runs a command whose last argument is a file with `content`. The result is its standard output
/// if it succeeded, and its standard error.
fn with_file(broker: &Broker, arguments: &[&str], content: &[u8]) -> (Option<String>, String) {
    let folder = fresh_folder("text-files");
    let path = folder.path().join("saved");
    fs::write(&path, content).expect("a fresh folder");
    let last = [path.to_str().expect("our own name"), "--bootstrap-server", &broker.bootstrap()];
    let Output { status, stdout, stderr } = run(&[arguments, &last].concat(), "x\n");
    let [printed, said] = [stdout, stderr].map(|it| String::from_utf8(it).expect("text"));
    (status.success().then_some(printed), said)
}

/// Resets offsets from a file, and prints them as CSV.
fn reset(broker: &Broker, flags: &[&str], content: &[u8]) -> (Option<String>, String) {
    let command = ["kafka-consumer-groups", "--reset-offsets", "--export"];
    with_file(broker, &[&command[..], flags, &["--from-file"]].concat(), content)
}

#[test]
fn properties_are_the_same_in_every_form() {
    let mut random = Random::new(SEED);
    for _ in 0..200 {
        let (mut text, mut expected) = (String::from("# Größe\n"), Vec::new());
        for number in 0..random.between(1, 5) {
            text += pick(&mut random, &["", "\n", " \t\n", "! C:\\users\\\n"]);
            let (name, value) = (format!("a.{number}"), pick(&mut random, &["1", "é x", "a=b"]));
            expected.push((text.lines().count() + 1, name.clone(), value.to_owned()));
            let separator = pick(&mut random, &["=", " = ", ":", "\t", "=\\\n  "]);
            text += &format!("{name}{separator}{value}\n");
        }
        let latin1: Vec<_> = text.chars().map(|it| u8::try_from(it).expect("Latin-1")).collect();
        let gbk_comment = [&latin1[..], b"# \xb6\xa9\xd5\x5c\xc2\xa9\n# \xc2\xa9"].concat();
        let forms = (0..FORMS).map(|form| saved(&text, form));
        for bytes in forms.chain([latin1, gbk_comment, text.trim_end().into()]) {
            let decoded = text::decode(&bytes, FileKind::Properties).expect("text");
            let read = parse_properties(&decoded).expect("well formed").into_iter();
            let read: Vec<_> = read.map(|it| (it.line, it.name, it.value)).collect();
            assert_eq!(read, expected, "{bytes:?}");
        }
    }
}

/// The offsets of the group `g` as CSV in a random dialect.
fn offsets_csv(random: &mut Random, separator: &str, offsets: [u64; 3]) -> String {
    let quote = pick(random, &["", "\""]);
    let (order, header) = pick(
        random,
        &[
            (&[0, 1, 2, 3][..], None),
            (&[1, 2, 3], None),
            (&[0, 1, 2, 3], Some(["GROUP", "TOPIC", "PARTITION", "NEW-OFFSET", ""])),
            (&[3, 4, 1, 2], Some(["", "Topic", "Partition", "Offset", "Note"])),
        ],
    );
    let line = |cells: [&str; 5]| {
        let cells: Vec<_> =
            order.iter().map(|at| format!("{quote}{}{quote}", cells[*at])).collect();
        cells.join(separator)
    };
    let mut text = pick(random, &["", "\n", &format!("sep={}\n", &separator[..1])]).to_owned();
    text.extend(header.map(|names| line(names) + "\n"));
    for (partition, offset) in offsets.iter().enumerate() {
        text += &line(["g", "orders", &partition.to_string(), &offset.to_string(), "checked"]);
        text += pick(random, &["\n", "\n\n", &format!("{separator}\n{separator}{separator}\n")]);
    }
    text
}

#[test]
fn offsets_in_csv_are_the_same_in_every_form() {
    let (broker, mut random) = (start(), Random::new(SEED));
    for form in (0..FORMS).cycle().take(3 * FORMS) {
        let offsets = [(); 3].map(|()| random.between(0, 2000));
        let separator = pick(&mut random, &[",", ";", "\t", ", ", "|"]);
        let text = offsets_csv(&mut random, separator, offsets);
        let flags = ["--group", "g", "--dry-run", "--csv-separator", &separator[..1]];
        if !separator.starts_with(',') {
            let (printed, said) = reset(&broker, &flags[..3], &saved(&text, form));
            assert!(printed.is_none() && said.contains("pass --csv-separator"), "{text:?}: {said}");
        }
        let (printed, said) = reset(&broker, &flags, &saved(&text, form));
        let [first, second, third] = offsets;
        let expected = format!("orders,0,{first}\norders,1,{second}\norders,2,{third}\n");
        assert_eq!(printed, Some(expected), "form {form} of {text:?}: {said}");
    }
}

#[test]
fn no_row_of_offsets_is_dropped_silently() {
    let broker = start();
    let file = "\u{feff}g,orders,0,1500\r\ng,orders,1,20\r\ng,orders,2,7\r\n".as_bytes();
    assert!(reset(&broker, &["--group", "g", "--execute"], file).0.is_some());
    let mut admin = Admin::connect(ClientConfig::new(broker.bootstrap())).expect("it answers");
    let committed = admin.group_offsets("g").expect("it answers");
    assert_eq!(committed.values().map(|it| it.offset).collect::<Vec<_>>(), [1500, 20, 7]);
    let flags = ["--group", "g", "--dry-run", "--topic", "orders"];
    for flags in [&flags[..3], &flags] {
        let file = "\u{feff}orders,0,1500\r\n\u{feff}orders,1,20\r\n";
        let (printed, said) = reset(&broker, flags, file.as_bytes());
        assert_eq!(printed.as_deref(), Some("orders,0,1500\norders,1,20\n"), "{said}");
    }
    let (printed, said) = reset(&broker, &flags, b"g,orders,0,1\n\nh,orders,1,2\ng,other,0,3\n");
    assert_eq!(printed.as_deref(), Some("orders,0,1\n"));
    assert!(said.contains("saved:3: skipping orders-1 of group h"), "{said}");
    assert!(said.contains("saved:4: skipping other-0 of group g"), "{said}");
    for (file, cause) in [
        (&b" \n"[..], "saved: the file is empty"),
        (b"topic,partition,offset\n", "no rows"),
        (b"orders,0,1\ngr\xfcn,orders,1,2", "saved:2: not UTF-8"),
        (b"Offsets of Monday\norders,0,1", "line 1: expected GROUP,TOPIC"),
        (b"orders,0,1\n\norders,1,1.500", "line 3: the offset `1.500` is not an integer"),
        (b"orders;0;1,500,000", "line 1: `orders;0;1` is not the name of a topic; if the file's"),
        (b"orders,0,1\norders,0,2", "line 2: duplicate partition; line 1"),
        (b"topic,partition,offset\norders,0,1,500", "line 2: 4 cells, but the header has 3"),
        (b"topic,partition,lag\norders,0,1", "line 1: the header has no column called offset"),
        (b"topic,partition,offset,new-offset\norders,0,1,2", "both offset and new-offset"),
        (b"group name,topic,partition,offset\nh,orders,0,1", "group name is ambiguous"),
        (b"topic,partition,offset,note\norders,0,1,\"a\norders,1,2,b", "line 2: a quote is not"),
    ] {
        let (printed, said) = reset(&broker, &flags, file);
        assert!(printed.is_none() && said.contains(cause), "{cause}: {said}");
    }
}

#[test]
fn exported_offsets_read_back_exactly_and_hold_no_formula() {
    let (broker, mut random) = (start(), Random::new(SEED));
    let mut admin = Admin::connect(ClientConfig::new(broker.bootstrap())).expect("it answers");
    let mut groups: Vec<_> = (0..40).map(|_| awkward_text(&mut random)).collect();
    groups.extend(["=1+1", "'=1+1", "a;=1", "x\ng,orders,1,5"].map(str::to_owned));
    let mut commit_all = |offset| {
        let offsets = Offsets::from([(("orders".into(), 0), Committed::at(offset))]);
        for group in &groups {
            assert!(admin.alter_group_offsets(group, &offsets).expect("committed").is_empty());
        }
    };
    commit_all(7);
    let export = ["groups", "reset-offsets", "--all-groups", "--all-topics", "--to-current"];
    let (exported, _) = done_saying(&broker, &[&export[..], &["--export"]].concat(), "");
    assert!(exported.contains("\n'=1+1,orders,0,7\n"), "{exported}");
    for line in exported.lines() {
        let group = line.strip_suffix(",orders,0,7").expect("one row on each line");
        let is_formula = group.trim_start_matches(['"', ' ']).starts_with(['=', '+', '-', '@']);
        assert!(!is_formula || group.parse::<i64>().is_ok(), "{line}");
        assert!(!line.contains(text::is_control), "{line:?}");
    }
    commit_all(9);
    let (printed, said) = reset(&broker, &["--all-groups", "--execute"], exported.as_bytes());
    assert_eq!((printed, said.as_str()), (Some(exported), ""));
    for group in &groups {
        let committed = admin.group_offsets(group).expect("it answers");
        assert_eq!(committed.values().map(|it| it.offset).collect::<Vec<_>>(), [7], "{group:?}");
    }
}

#[test]
fn a_guarded_cell_has_an_exact_inverse() {
    let mut random = Random::new(SEED);
    for _ in 0..20_000 {
        let original = awkward_text(&mut random);
        assert_eq!(text::csv_cell_text(&text::csv_cell(&original)), original);
    }
    for unchanged in ["orders", "-1", "a\\n", "a=1"] {
        assert_eq!(text::csv_cell(unchanged), unchanged);
    }
    assert_eq!(text::csv_cell_text("'quoted'"), "'quoted'");
}

#[test]
fn partitions_in_json_are_the_same_in_every_form() {
    let (broker, mut random) = (start(), Random::new(SEED));
    let delete = ["kafka-delete-records", "--offset-json-file"];
    let mut offset = 0;
    for form in 0..FORMS {
        offset += random.between(1, 100);
        let space = pick(&mut random, &["", "\n", "\n\n\t"]);
        let text = format!(
            "{space}{{\"partitions\":[{space}{{\"topic\":\"orders\",\"partition\":0,{space}\
             \"offset\":{offset}}}],\"version\":1}}{space}"
        );
        let (printed, said) = with_file(&broker, &delete, &saved(&text, form));
        let expected = format!("low_watermark: {offset}\n");
        assert!(printed.is_some_and(|it| it.contains(&expected)), "form {form}: {said}");
    }
    for (file, cause) in [
        (&b""[..], "saved: the file is empty"),
        (b"{\r\"\xe9\": 1}", "saved:2: not UTF-8"),
        (b"{\r\r\"partitions\": [,]}", "line 3"),
        (b"{\"partitions\": [{\"topic\": \"orders\"}]}", "entry 1"),
    ] {
        let (printed, said) = with_file(&broker, &delete, file);
        assert!(printed.is_none() && said.contains(cause), "{cause}: {said}");
    }
}

#[test]
fn client_settings_ignore_case_and_the_encoding_of_comments() {
    let broker = start();
    let produce = ["produce", "--topic", "orders", "--command-config"];
    for file in [&b"enable.idempotence=True\n"[..], b"security.protocol=plaintext\n", b"# \xf6\n"] {
        let (printed, said) = with_file(&broker, &produce, file);
        assert!(printed.is_some() && said.is_empty(), "{said}");
    }
    let alter = ["configs", "alter", "--topic", "orders", "--add-config-file"];
    let (printed, said) = with_file(&broker, &alter, b"# \xb6\xa9\rretention.ms=123456789\r");
    assert!(printed.is_some(), "{said}");
    let described = done(&broker, &["configs", "describe", "--topic", "orders"], "");
    assert!(described.contains("retention.ms=123456789"), "{described}");

    let (mut producer, mut consumer) = (ProducerConfig::new("a:1"), ConsumerConfig::new("a:1"));
    producer.set("acks", "1").and_then(|()| producer.set("acks", "ALL")).expect("any case");
    producer.set("compression.type", "LZ4").expect("any case");
    assert_eq!((producer.acks, producer.compression_type.name()), (Acks::All, "lz4"));
    consumer.set("auto.offset.reset", "Earliest").expect("any case");
    consumer.set("isolation.level", "READ_COMMITTED").expect("any case");
    assert_eq!(consumer.auto_offset_reset, OffsetReset::Earliest);
    assert_eq!(consumer.isolation_level, IsolationLevel::ReadCommitted);
}

#[test]
fn produce_warns_of_a_byte_order_mark_and_sends_it() {
    let broker = Broker::start(Options::default().with_shards(1));
    done(&broker, &["topics", "create", "--topic", "marked", "--partitions", "1"], "");
    let (_, said) = done_saying(&broker, &["produce", "--topic", "marked"], "\u{feff}a\nb\n");
    assert!(said.contains("starts with a byte order mark"), "{said}");
    let consume = ["consume", "--topic", "marked", "--from-beginning", "--exit-at-end"];
    assert_eq!(done_saying(&broker, &consume, "").0, "\u{feff}a\nb\n");
}

#[test]
fn a_file_that_is_too_large_or_is_not_text_is_refused() {
    let folder = fresh_folder("large");
    let path = folder.path().join("large.YAML");
    assert!(text::has_extension(&path, "yaml") && !text::has_extension(&path, "yml"));
    for kind in [FileKind::Properties, FileKind::Json, FileKind::Csv, FileKind::Trace] {
        fs::File::create(&path).and_then(|it| it.set_len(kind.max_bytes() + 1)).expect("sparse");
        let error = text::read(&path, kind).expect_err("too large").to_string();
        assert!(error.contains("large.YAML: the file is larger than"), "{error}");
    }
    let endless = failed(&["config", "explain", "--config", "/dev/zero"], "");
    assert!(endless.contains("larger than 4 MiB"), "{endless}");
    for (bytes, expected) in [
        (&b"a=1\nPK\x03\x04\0\0"[..], "line 2: a NUL byte"),
        (b"\xff\xfea\0\n\0b", "not valid UTF-16"),
        (b"\xff\xfe\0\xd8a\0", "not valid UTF-16"),
        (b"\xff\xfe\0\0a\0\0\0", "line 1: a NUL byte, as in binary data, UTF-32"),
        (b"#\0\n\0", "line 1: a NUL byte, as in binary data, UTF-32, or UTF-16 without a byte"),
        (b"password=gr\xc3\xbcn\r\n# gr\xfcn", "line 2: not UTF-8"),
    ] {
        let error = text::decode(bytes, FileKind::Properties).expect_err("not text").to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}
