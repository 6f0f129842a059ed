//! The syntax of JAAS entries and files, and of principal rules.

use millrace_base::fuzz;

use super::{
    jaas::{JaasFile, LoginModule},
    principal_rules::PrincipalRules,
};

const ENTRY: &str = r#"a.b.PlainLoginModule REQUIRED /* x=1 */ username=admin-1 // y=2
    password="hunter2 ;\"\\\101\t" 'user_a@b' = 'hunter2';"#;

const RULES: &str = r"RULE:^CN=(.*?),OU=Services.*$/$1/L, RULE:^CN=([^,]*),OU=(\w{1,3})$/$1@$23$9/U,
    RULE:^CN=a\/(?<rest>.*)$/${rest}\/\$1/, RULE:CN=admin/root/, RULE:^CN=nobody$//";

#[test]
fn a_jaas_entry_has_quotes_escapes_and_comments() {
    let module = LoginModule::parse(ENTRY).expect("valid");
    let options: Vec<_> = module.options_with("").collect();
    let password = ("password", "hunter2 ;\"\\A\t");
    assert_eq!(options, [password, ("user_a@b", "hunter2"), ("username", "admin-1")]);
    for (text, reason) in [
        ("", "missing"),
        ("M sometimes;", "flag is invalid"),
        ("M required a=b", "semicolon"),
        ("M required a;", "not name=value"),
        ("M required a=\"b;", "not closed"),
        ("M required a=b!;", "not in quotes"),
        ("M required; N required;", "more than one"),
    ] {
        assert!(LoginModule::parse(text).is_err_and(|it| it.contains(reason)), "{text}");
    }
}

#[test]
fn hostile_jaas_entries_never_panic_or_show_a_password() {
    fuzz::reaching_runs(|random| {
        let mut bytes = Vec::from(ENTRY);
        fuzz::damage(random, &mut bytes, RULES.as_bytes());
        let text = String::from_utf8_lossy(&bytes);
        let quoted =
            format!("M required a=\"{}\";", text.replace('\\', r"\\").replace('"', "\\\""));
        assert_eq!(LoginModule::parse(&quoted).expect("valid").option("a"), Some(&*text));
        LoginModule::parse(&text).inspect_err(|it| assert!(!it.contains("hunter"))).is_ok()
    });
}

const FILE: &str = r#"Client { a.Kerberos required useKeyTab=true; };
    KafkaServer { a.Scram required username="node" password="hunter2-${suffix}";
        a.Plain required user_app="hunter2 \"\\"; a.Plain required user_app="later"; };
    client.KafkaServer { a.Plain required user_other="hunter2"; };"#;

#[test]
fn a_listener_has_its_own_section_of_a_jaas_file_or_the_general_one() {
    let file = JaasFile::parse(FILE, "-Xmx1g -Dsuffix=old -Dsuffix=new").expect("valid");
    let options = |listener| {
        let entry = file.server_entry(listener, "a.Plain").expect("filled").expect("a module");
        let module = LoginModule::parse(&entry).expect("valid");
        module.options_with("").map(|(name, it)| format!("{name}:{it}")).collect::<Vec<_>>()
    };
    assert_eq!(options("CLIENT"), ["user_other:hunter2"]);
    assert_eq!(
        options("OTHER"),
        ["password:hunter2-new", "user_app:hunter2 \"\\", "username:node"]
    );
    assert_eq!(file.server_entry("CLIENT", "a.Scram"), Ok(None));
    let unfilled = JaasFile::parse(FILE, "").expect("valid").server_entry("OTHER", "a.Plain");
    assert!(unfilled.is_err_and(|why| why.contains("no -DNAME=VALUE")));
    for wrong in ["A { M required; }", "A { M required };", "M required;", "A {}; A {};"] {
        assert!(JaasFile::parse(wrong, "").is_err(), "{wrong}");
    }
    let path = JaasFile::path("-Da=b -Djava.security.auth.login.config==file:/etc/jaas.conf -ea");
    assert_eq!(path, Some("/etc/jaas.conf"));
}

#[test]
fn hostile_jaas_files_never_panic_and_give_valid_entries() {
    fuzz::reaching_runs(|random| {
        let mut bytes = Vec::from(FILE);
        fuzz::damage(random, &mut bytes, ENTRY.as_bytes());
        let Ok(file) = JaasFile::parse(&String::from_utf8_lossy(&bytes), "-Dsuffix=\"") else {
            return false;
        };
        match file.server_entry("OTHER", "a.Plain") {
            Ok(entry) => assert!(entry.is_none_or(|it| LoginModule::parse(&it).is_ok())),
            Err(why) => assert!(!why.contains("hunter")),
        }
        true
    });
}

#[test]
fn the_first_rule_that_matches_the_whole_subject_names_the_user() {
    let rules = PrincipalRules::parse(RULES).expect("valid");
    for (subject, user) in [
        ("CN=Billing,OU=Services,O=x", Some("billing")),
        ("CN=app,OU=eu", Some("APP@EU3$9")),
        ("CN=a/b", Some("b/$1")),
        ("CN=admin", Some("root")),
        ("CN=admin2", None),
        ("CN=admin\n", None),
        (r"CN=billing\,OU\=Services", None),
        ("CN=nobody", None),
    ] {
        assert_eq!(rules.user(subject).ok().as_deref(), user, "{subject}");
    }
    let with_default = PrincipalRules::parse("RULE:x/y/ , DEFAULT").expect("valid");
    assert_eq!(with_default.user("CN=a"), Ok("CN=a".into()));
    for wrong in ["default", "RULE:a/b", "RULE:a/b/X", "RULE:(/b/", "RULE:a)|(b/c/", "RULE:(?=a)//"]
    {
        assert!(PrincipalRules::parse(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn hostile_principal_rules_never_panic_or_give_an_empty_name() {
    fuzz::reaching_runs(|random| {
        let mut bytes = Vec::from(r"RULE:CN=(a)(?<b>\/é)?/$12${b}\$é/L,DEFAULT");
        fuzz::damage(random, &mut bytes, b"RULE:/$0\\,");
        let rules = PrincipalRules::parse(&String::from_utf8_lossy(&bytes));
        let user = rules.and_then(|rules| rules.user(random.pick(&["CN=a/é", "CN=a", ""])));
        user.inspect(|user| assert!(!user.is_empty())).is_ok()
    });
}
