import PrincipalMapping
import TestSupport
import Testing

/// The expected names are those that Kafka's mapper and Java's `replaceAll` give.
struct `Principal mapping rules` {
    @Test(arguments: [
        ("CN=Ada,OU=Services,O=Org,C=US", "ada"), ("CN=Ada,OU=Lab,O=Org", "ADA@LAB"),
        (#"CN=Byron\, Ada,DC=org"#, #"Byron\, Ada"#), ("OU=Lab,O=Org", "OU=Lab,O=Org"),
    ])
    func `the first rule that applies decides`(subject: String, name: String) throws {
        let mapper = try PrincipalMapper(
            rules: #"""
                RULE:^CN=(.*?),OU=Services.*$/$1/L, RULE:^CN=(.*?),OU=(.*?),O=Org$/$1@$2/U ,
                ,RULE:^CN=((\\, *|\w)+)(,.*|$)/$1/,DEFAULT,
                """#
        )
        expectEqual(mapper.name(for: subject), name)
    }

    @Test(arguments: [
        ("RULE:.*/x/", "xx"), ("RULE:CN=(.*?)/<$1>/", "<>böb"), ("RULE:(.*)/$1!/", "CN=böb!!"),
        (#"RULE:^CN=(.*)$/$10\$\/$0/"#, "böb0$/CN=böb"), ("RULE:CN=(a)?(.*)/$1$2/U", "BÖB"),
        ("RULE:^CN=(.*)$/$1@$4/", "böb@$4"), ("RULE:^CN=([^,DEFAULT,]+)$/,RULE:,/", ",RULE:,"),
    ])
    func `a replacement means what it means in Kafka`(rules: String, name: String) throws {
        try expectEqual(PrincipalMapper(rules: rules).name(for: "CN=böb"), name)
    }

    // GO-2026-4828
    @Test(arguments: [
        "CN=admin,OU=Staff,O=Other", "UID=x,CN=admin,OU=Staff", "CN=admin+OU=Staff",
        #"CN=admin\,OU\=Staff"#, "CN=admin,OU=Staff\n", "OU=Staff,CN=admin", "",
    ])
    func `a rule applies only to a subject that it matches whole`(subject: String) throws {
        let mapper = try PrincipalMapper(rules: "RULE:CN=(admin),OU=Staff/$1/")
        expectEqual(mapper.name(for: "CN=admin,OU=Staff"), "admin")
        expectNil(mapper.name(for: subject))
    }

    @Test(arguments: [
        "default", "DEFAULT/L", "DEFAULT DEFAULT", "rule:a/b/", "RULE:a/b", "RULE:a/L",
        "RULE:a/b/LU", "RULE:a/b/L/U", #"RULE:a/b\/"#, #"RULE:a\"#, "RULE:(/b/", "RULE:(?=a)/b/",
        "RULE:a/$1/", "RULE:(a)/$/", "RULE:(a)/${name}/",
    ])
    func `what is no rule is refused with its number`(rule: String) {
        let error = #expect(throws: InvalidMappingRule.self) {
            try PrincipalMapper(rules: "DEFAULT," + rule)
        }
        expectEqual(error?.description.hasPrefix("rule 2: "), true)
    }
}
