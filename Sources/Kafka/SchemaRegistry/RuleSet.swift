import JSONParsing

/// The rules that clients apply to records, such as conditions and encryption.
///
/// The registry runs none of them.
struct RuleSet: SchemaAnnotation {
    static let errorKind = RegistryError.Kind.invalidRuleSet

    /// The raw value is the member that lists the rules; the order is that of a GUID's input.
    private enum Phase: String, CaseIterable {
        case migration = "migrationRules"
        case domain = "domainRules"
        case encoding = "encodingRules"

        var modes: [Rule.Mode] {
            self == .migration ? [.upgrade, .downgrade, .upDown] : [.write, .read, .writeRead]
        }
    }

    private enum Environment: String, CaseIterable {
        case all = "ALL"
        case client = "CLIENT"
        case gateway = "GATEWAY"
        case server = "SERVER"
        case nowhere = "NONE"
    }

    private var rules: [Phase: [Rule]] = [:]
    private var enableAt: Environment?

    init(_ json: ExactJSON, at path: String) throws(ShapeError) {
        let names = Phase.allCases.map(\.rawValue) + ["enableAt"]
        let shape = try JSONShape(json, at: path, names: names)
        for phase in Phase.allCases { rules[phase] = try shape.list(phase.rawValue, of: Rule.init) }
        enableAt = try shape.choice("enableAt")
    }

    var json: ExactJSON {
        func list(_ phase: Phase) -> ExactJSON { .array(rules[phase, default: []].map(\.json)) }
        return ExactJSON(omittingEmpty: [
            Phase.migration.rawValue: list(.migration), Phase.domain.rawValue: list(.domain),
            Phase.encoding.rawValue: list(.encoding),
            "enableAt": enableAt.map { .string($0.rawValue) },
        ])
    }

    var hashed: [UInt8] {
        Phase.allCases.flatMap { rules[$0, default: []] }.flatMap(\.hashed)
            + Array((enableAt?.rawValue ?? "").utf8)
    }

    func merging(_ other: Self) -> Self {
        var merged = self
        merged.rules.merge(other.rules) { old, new in
            let names = Set(new.map(\.name))
            return old.filter { !names.contains($0.name) } + new
        }
        merged.enableAt = other.enableAt ?? enableAt
        return merged
    }

    func validate() throws(ShapeError) {
        var names: Set<OrderedText> = []
        for phase in Phase.allCases {
            for rule in rules[phase, default: []] {
                let name = "'\(rule.name.string.excerpt)'"
                guard names.insert(rule.name).inserted else {
                    throw ShapeError("two rules have the name \(name)")
                }
                guard phase.modes.contains(rule.mode) else {
                    let modes = phase.modes.map(\.rawValue).joined(separator: ", ")
                    throw ShapeError(
                        "the rule \(name) in \(phase.rawValue) needs a mode of \(modes)"
                    )
                }
                if let fault = rule.fault { throw ShapeError("the rule \(name) \(fault)") }
            }
        }
    }

    /// Whether `json`, which may be malformed, has a rule of the type ENCRYPT or ENCRYPT_PAYLOAD.
    ///
    /// A disabled one counts, since a client's settings can enable it.
    static func mayEncrypt(_ json: ExactJSON) -> Bool {
        (json.members ?? []).flatMap { $0.value.arrayValue ?? [] }.contains {
            $0["type"]?.stringValue?.uppercased().hasPrefix("ENCRYPT") == true
        }
    }

    /// `json` without the rules of these names, which may be malformed.
    static func removing(_ names: Set<OrderedText>, from json: ExactJSON) -> ExactJSON {
        guard let members = json.members else { return json }
        return .object(
            members.map { name, value in
                let kept = value.arrayValue?.filter { rule in
                    rule["name"]?.stringValue.map { !names.contains(OrderedText($0)) } ?? true
                }
                return (name, kept.map(ExactJSON.array) ?? value)
            }
        )
    }
}

private struct Rule {
    enum Kind: String, CaseIterable {
        case transform = "TRANSFORM"
        case condition = "CONDITION"
    }

    enum Mode: String, CaseIterable {
        case upgrade = "UPGRADE"
        case downgrade = "DOWNGRADE"
        case upDown = "UPDOWN"
        case write = "WRITE"
        case read = "READ"
        case writeRead = "WRITEREAD"
    }

    private static let longestName = 256

    let name: OrderedText
    let mode: Mode
    private let kind: Kind
    private let doc, type, expression, onSuccess, onFailure: String?
    private let tags: Set<OrderedText>
    private let parameters: [OrderedText: String]
    private let isDisabled: Bool

    init(_ json: ExactJSON, at path: String) throws(ShapeError) {
        let names = [
            "name", "doc", "kind", "mode", "type", "tags", "params", "expr", "onSuccess",
            "onFailure", "disabled",
        ]
        let shape = try JSONShape(json, at: path, names: names)
        guard let name = try shape.text("name") else { throw ShapeError("\(path) needs a name") }
        self.name = OrderedText(name)
        doc = try shape.text("doc")
        kind = try shape.choice("kind") ?? .transform
        mode = try shape.choice("mode") ?? .writeRead
        type = try shape.text("type")
        tags = try shape.set("tags")
        parameters = try shape.map("params", of: JSONShape.text)
        expression = try shape.text("expr")
        onSuccess = try shape.text("onSuccess")
        onFailure = try shape.text("onFailure")
        isDisabled = try shape.flag("disabled") ?? false
    }

    var fault: String? {
        let scalars = name.string.unicodeScalars
        func mayBegin(_ scalar: Unicode.Scalar) -> Bool {
            scalar == "_" || scalar.properties.isAlphabetic
        }
        guard scalars.count <= Self.longestName, scalars.prefix(1).allSatisfy(mayBegin),
            scalars.allSatisfy({
                mayBegin($0) || $0 == "-" || $0.properties.numericType == .decimal
            })
        else {
            return "needs a name of at most \(Self.longestName) letters, digits, '_' and '-' that "
                + "begins with a letter or '_'"
        }
        guard type != nil else { return "needs a type, such as CEL or ENCRYPT" }
        let hasPair = [onSuccess, onFailure].contains {
            $0?.utf8.contains(UInt8(ascii: ",")) == true
        }
        guard hasPair, mode != .writeRead, mode != .upDown else { return nil }
        return "has two actions, which needs the mode WRITEREAD or UPDOWN"
    }

    var json: ExactJSON {
        ExactJSON(omittingEmpty: [
            "name": .string(name.string), "doc": doc.map(ExactJSON.string),
            "kind": .string(kind.rawValue), "mode": .string(mode.rawValue),
            "type": type.map(ExactJSON.string), "tags": ExactJSON(tags),
            "params": ExactJSON(parameters.mapValues(ExactJSON.string)),
            "expr": expression.map(ExactJSON.string), "onSuccess": onSuccess.map(ExactJSON.string),
            "onFailure": onFailure.map(ExactJSON.string), "disabled": .bool(isDisabled),
        ])
    }

    var hashed: [UInt8] {
        var texts = [name.string, doc, kind.rawValue, mode.rawValue, type].compactMap { $0 }
        texts += tags.sorted().map(\.string)
        texts += parameters.sorted { $0.key < $1.key }.flatMap { [$0.key.string, $0.value] }
        texts += [expression, onSuccess, onFailure].compactMap { $0 }
        return texts.flatMap(\.utf8) + (isDisabled ? [1] : [])
    }
}
