import Authentication
import JSONParsing
import Platform
import Security
import TestSupport
import Testing

@testable import OIDC

struct GroupsClaimTests {
    private func groups(_ name: String = "groups", in json: String) throws -> [String]? {
        try GroupsClaim(name: name).groups(in: unwrap(JSONReader.joseObject(Array(json.utf8))))
    }

    private func refusal(_ name: String = "groups", in json: String) -> String {
        let error = #expect(throws: OIDC.TokenError.self) { try groups(name, in: json) }
        return error.map { "\($0)" } ?? ""
    }

    @Test(
        arguments: [
            ("groups", #"{"groups":["b","a","b"]}"#, ["a", "b"]), ("groups", #"{"groups":[]}"#, []),
            ("groups", #"{"groups":"CN=a,O=b"}"#, ["CN=a,O=b"]), ("groups", #"{"groups":""}"#, []),
            ("groups", #"{"groups":null}"#, nil), ("groups", #"{"roles":["a"]}"#, nil),
            ("realm.roles", #"{"realm":{"roles":["a"]}}"#, ["a"]),
            ("realm.roles", #"{"realm":{}}"#, nil),
            ("https://a.example/groups", #"{"https://a.example/groups":["a"]}"#, ["a"]),
            ("https://a.example/groups", "{}", nil),
            ("roles", #"{"roles":["a"],"hasgroups":true,"_claim_names":{"groups":"src1"}}"#, ["a"]),
        ] as [(String, String, [String]?)]
    )
    func `a name or a path gives the groups`(name: String, json: String, expected: [String]?) throws
    {
        try expectEqual(groups(name, in: json), expected)
    }

    @Test(arguments: [
        "7", "true", "{}", #"["a",7]"#, #"["a",null]"#, #"[["a"]]"#, #"["a",""]"#, #"["a\nb"]"#,
        #"["a\tb"]"#,
        "[\"" + String(repeating: "n", count: 513) + "\"]",
    ])
    func `a token is refused if one of its groups cannot be read`(value: String) {
        expectContains(refusal(in: #"{"groups":\#(value)}"#), "is not a list of texts")
    }

    @Test func `a path through a list is refused, and not taken for no groups`() {
        expectContains(refusal("realm.roles", in: #"{"realm":[{"roles":["a"]}]}"#), "no object")
    }

    @Test(arguments: [
        #"{"_claim_names":{"groups":"src1"}}"#, #"{"hasgroups":true}"#,
        #"{"groups":["a"],"_claim_names":{"groups":"src1"}}"#,
    ])
    func `a token that only points to its groups is refused`(json: String) {
        expectContains(refusal(in: json), "only points to the groups")
    }

    @Test func `a token may have 256 distinct groups`() throws {
        func json(_ numbers: [Int]) -> String { #"{"groups":\#(numbers.map { "g\($0)" })}"# }
        try expectEqual(groups(in: json(Array(1...256) + [1]))?.count, 256)
        expectContains(refusal(in: json(Array(1...257))), "more than 256 groups")
    }

    @Test func `equivalent Unicode spellings stay two groups`() throws {
        let found = try groups(in: #"{"groups":["caf\u00e9","cafe\u0301"]}"#)
        expectEqual(found?.map(\.utf8.count), [6, 5])
    }

    @Test func `a token has groups only for a node that names the claim`() throws {
        let parsed = try unwrap(JSONReader.joseObject(Array(claims(["groups": #"["a"]"#]).utf8)))
        let reading = ClaimRules(
            issuer: rules.issuer,
            audiences: rules.audiences,
            subjectClaim: "sub",
            groupsClaim: "groups",
            skewMilliseconds: 0
        )
        try expectEqual(reading.check(parsed, now: 0).groups, [Principal(group: "a")])
        try expectNil(rules.check(parsed, now: 0).groups)
    }
}
