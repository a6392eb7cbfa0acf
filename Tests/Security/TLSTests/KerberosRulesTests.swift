import PrincipalMapping
import TestSupport
import Testing

/// The rules and names of the first three tests are those of Kafka's `KerberosNameTest`.
struct `Kerberos mapping rules` {
    private func user(_ principal: String, _ rules: String) throws -> String? {
        let rules = try KerberosRules(rules)
        return try? rules.user(of: principal, defaultRealm: "REALM.COM")
    }

    @Test(arguments: [
        ("App.service-name/example.com@REALM.COM", "service-name"),
        ("App.service-name@REALM.COM", "service-name"), ("user/host@REALM.COM", "user"),
    ])
    func `the first rule that applies decides`(principal: String, name: String) throws {
        let rules =
            #"RULE:[1:$1](App\..*)s/App\.(.*)/$1/g, RULE:[2:$1](App\..*)s/App\.(.*)/$1/g,DEFAULT"#
        try expectEqual(user(principal, rules), name)
    }

    @Test(arguments: [
        ("User@REALM.COM", "user"), ("TestABC/host@FOO.COM", "test"),
        ("ABC_User_ABC/host@FOO.COM", "xyz_user_xyz"),
        ("App.SERVICE-name/example.com@REALM.COM", "service-name"), ("User/root@REALM.COM", "user"),
    ])
    func `a rule changes the case`(principal: String, name: String) throws {
        let rules = [
            "RULE:[1:$1]/", "RULE:[2:$1](Test.*)s/ABC///", "RULE:[2:$1](ABC.*)s/ABC/XYZ/g/",
            #"RULE:[2:$1](App\..*)s/App\.(.*)/$1/g/"#, "RULE:[2:$1]/",
        ]
        try expectEqual(user(principal, rules.map { $0 + "L," }.joined() + "DEFAULT"), name)
        try expectEqual(
            user(principal, rules.map { $0 + "U," }.joined() + "DEFAULT"),
            name.uppercased()
        )
    }

    @Test(arguments: [
        "default", "DEFAUL", "DEFAULT/L", "DEFAULT/g", "rule:[1:$1]", "rule:[1:$1]/L/U",
        "rule:[1:$1]/U/L", "rule:[1:$1]/LU", "RULE:[1:$1/L", "RULE:[1:$1]/l",
        "RULE:[2:$1](ABC.*)s/ABC/XYZ/L/g",
        // Kafka fails on these only at a login.
        "RULE:[1:$2]", "RULE:[1:$a]", "RULE:[1:$1]s/(a)/$2/",
    ])
    func `an invalid rule is refused`(rule: String) {
        #expect(throws: InvalidMappingRule.self) { try KerberosRules("DEFAULT," + rule) }
    }

    @Test(
        arguments: [
            ("aXa@FOO.COM", "RULE:[1:$1]s/a/b/", "bXa"),
            ("a/h@FOO.COM", "RULE:[2:$2 $1.$0]", "h a.FOO.COM"),
            ("a@FOO.COM", #"RULE:[1:$1@$0](.*@FOO\.COM)s/@.*//"#, "a"),
            ("a@FOO.COM.EVIL", #"RULE:[1:$1@$0](.*@FOO\.COM)s/@.*//"#, nil),
            ("a@FOO.COM", "DEFAULT", nil), ("a@realm.com", "DEFAULT", nil),
            ("a@REALM.COM", "RULE:[1:$1@$0],DEFAULT", nil),
            ("a@REALM.COM", "RULE:[1:],DEFAULT", nil),
            ("a/b/c@REALM.COM", "DEFAULT", nil), (#"root\@x@REALM.COM"#, "DEFAULT", nil),
            ("WELLKNOWN/ANONYMOUS@REALM.COM", "DEFAULT", nil),
        ] as [(String, String, String?)]
    )
    func `only a simple name of a realm that a rule admits is a user`(
        principal: String,
        rules: String,
        name: String?
    ) throws {
        try expectEqual(user(principal, rules), name)
    }
}
