import JSONParsing
import SchemaRegistry
import Schemas

/// A registry whose log is an array.
final class TestRegistry {
    private(set) var log: [RegistryRecord] = []
    private var offsets: [Int64] = []
    let core: RegistryCore
    var access = RegistryAccess { _ in true }
    var isMirrored = false
    var allowsLevel4 = true
    var losses = LogLosses()

    init(_ records: [RegistryRecord] = [], memoryBytes: Int = 1 << 30) {
        core = RegistryCore(memoryBytes: memoryBytes)
        append(records)
    }

    func append(_ records: [RegistryRecord]) {
        for record in records { append(record, at: (offsets.last ?? -1) + 1) }
    }

    func append(_ record: RegistryRecord, at offset: Int64) {
        log.append(record)
        offsets.append(offset)
        core.apply(record, at: offset)
        while let job = core.nextIndexJob() { job.run() }
    }

    /// What a node reads once compaction has removed all that it may.
    var compacted: TestRegistry {
        var seen: Set<[UInt8]> = []
        let last = zip(log, offsets).reversed().filter { seen.insert($0.0.key).inserted }
        let node = TestRegistry()
        for (record, offset) in last.reversed() where record.value != nil {
            node.append(record, at: offset)
        }
        return node
    }

    func decide(_ line: String, _ body: String = "") throws(RegistryError) -> RegistryDecision {
        let words = line.split { " ?&".contains($0) }.map(String.init)
        let query = words.dropFirst(2).map { $0.split(separator: "=").map(String.init) }
        let request = RegistryRequest(
            words[0],
            words[1].split(separator: "/").map(String.init),
            parameters: query.map { ($0[0], $0.count > 1 ? $0[1] : "") },
            body: Array(body.utf8)
        )
        return try core.complete {
            try core.decide(
                request,
                access,
                isMirrored: isMirrored,
                allowsLevel4: allowsLevel4,
                losses: losses
            )
        }
    }

    /// The response or the error, as JSON.
    @discardableResult
    func ask(_ line: String, _ body: String = "") -> ExactJSON {
        do {
            let decision = try decide(line, body)
            append(decision.records)
            return decision.response
        } catch {
            return error.json
        }
    }

    func code(_ line: String, _ body: String = "") -> Int64? {
        ask(line, body)["error_code"]?.integerValue
    }

    @discardableResult
    func register(_ subject: String, _ schema: String, _ more: String = "") -> Int64? {
        ask("POST /subjects/\(subject)/versions", body(schema, more))["id"]?.integerValue
    }
}

func body(_ schema: String, _ more: String = "") -> String {
    "{\"schema\":\(ExactJSON.string(schema).text)\(more.isEmpty ? "" : ",")\(more)}"
}

/// An Avro record whose fields all have defaults.
func avro(_ fields: String..., name: String = "R") -> String {
    let list = fields.map { #"{"name":"\#($0)","type":"int","default":0}"# }
    return #"{"type":"record","name":"\#(name)","fields":[\#(list.joined(separator: ","))]}"#
}

func record(_ key: String, _ value: String?) -> RegistryRecord {
    RegistryRecord(key: Array(key.utf8), value: value.map { Array($0.utf8) })
}

func schemaKey(_ subject: String, _ version: Int) -> String {
    #"{"keytype":"SCHEMA","subject":"\#(subject)","version":\#(version),"magic":1}"#
}
