import CYAML
import Platform

/// Reads YAML with libyaml, within limits that hold for all its texts together.
package struct YAMLReader {
    package static let maxDepth = 32
    package static let maxAliases = 100_000
    /// With every alias expanded, and ``bytesPerNode`` for each node beside its text.
    package static let maxExpandedBytes = 64 << 20
    private static let bytesPerNode = 32
    /// libyaml takes quadratic time for these, before it reports anything.
    private static let maxTagDirectives = 100

    private struct Anchored {
        let node: YAMLNode
        let bytes: Int
        let height: Int
    }

    private var anchors: [String: Anchored] = [:]
    private var (aliases, expandedBytes) = (0, 0)
    /// The greatest depth within the node that is being read.
    private var deepest = 0

    package init() {}

    /// The documents of a text, without the empty ones.
    package mutating func documents(in text: String) throws(YAMLError) -> [YAMLNode] {
        let parser = YAMLParser(text)
        guard parser.tagDirectives <= Self.maxTagDirectives else {
            let reason = "there are more than \(Self.maxTagDirectives) %TAG directives"
            throw YAMLError(line: 1, reason: reason, remedy: "remove them")
        }
        var documents: [YAMLNode] = []
        while case let event = try parser.next(), event.type != YAML_STREAM_END_EVENT {
            guard event.type == YAML_DOCUMENT_START_EVENT else { continue }
            anchors = [:]
            let root = try node(parser.next(), parser, depth: 1)
            if case .null = root.value { continue }
            documents.append(root)
        }
        return documents
    }

    private mutating func node(
        _ event: YAMLParser.Event,
        _ parser: YAMLParser,
        depth: Int
    ) throws(YAMLError) -> YAMLNode {
        guard event.type != YAML_ALIAS_EVENT else { return try alias(event, depth: depth) }
        let (bytesBefore, deepestBefore) = (expandedBytes, deepest)
        deepest = depth
        try charge(Self.bytesPerNode + event.text.utf8.count, depth: depth, at: event)
        guard event.tag == nil || event.tag == YAML_STR_TAG && event.type == YAML_SCALAR_EVENT
        else { throw event.error("tags are not supported", "remove the !, or quote the value") }
        let value: YAMLNode.Value
        if event.type == YAML_SEQUENCE_START_EVENT {
            var items: [YAMLNode] = []
            while case let next = try parser.next(), next.type != YAML_SEQUENCE_END_EVENT {
                items.append(try node(next, parser, depth: depth + 1))
            }
            value = .sequence(items)
        } else if event.type == YAML_MAPPING_START_EVENT {
            value = .mapping(try members(parser, depth: depth + 1))
        } else if event.isPlain, ["", "~", "null", "Null", "NULL"].contains(event.text) {
            value = .null
        } else {
            value = .scalar(event.text, isPlain: event.isPlain)
        }
        let node = YAMLNode(value: value, line: event.line)
        if let anchor = event.anchor {
            let bytes = expandedBytes - bytesBefore
            anchors[anchor] = Anchored(node: node, bytes: bytes, height: deepest - depth)
        }
        deepest = max(deepest, deepestBefore)
        return node
    }

    private mutating func members(
        _ parser: YAMLParser,
        depth: Int
    ) throws(YAMLError) -> [YAMLNode.Member] {
        var (own, merged) = ([YAMLNode.Member](), [YAMLNode.Member]())
        var lines: [String: Int] = [:]
        while case let event = try parser.next(), event.type != YAML_MAPPING_END_EVENT {
            guard case .scalar(let key, let isPlain) = try node(event, parser, depth: depth).value
            else { throw event.error("a key is not text", "quote it, or fill in the template") }
            if let first = lines.updateValue(event.line, forKey: key) {
                let remedy = "remove one of them, or put --- between two documents"
                throw event.error("this key repeats that of line \(first)", remedy)
            }
            let value = try node(parser.next(), parser, depth: depth)
            guard isPlain, key == "<<" else {
                own.append(.init(key: key, line: event.line, node: value))
                continue
            }
            let sources = if case .sequence(let items) = value.value { items } else { [value] }
            for source in sources {
                guard case .mapping(let members) = source.value else {
                    throw event.error("<< merges only mappings", "give it the alias of a mapping")
                }
                merged += members
            }
        }
        // A mapping's own keys win, and then the earlier of the merged mappings.
        return own + merged.filter { lines.updateValue($0.line, forKey: $0.key) == nil }
    }

    private mutating func alias(_ event: YAMLParser.Event, depth: Int) throws(YAMLError) -> YAMLNode
    {
        guard let target = event.anchor.flatMap({ anchors[$0] }) else {
            let remedy = "define the anchor earlier in this document, or quote the value"
            throw event.error("this alias has no anchor", remedy)
        }
        aliases += 1
        guard aliases <= Self.maxAliases else {
            throw event.error("there are more than \(Self.maxAliases) aliases", "use fewer")
        }
        try charge(target.bytes, depth: depth + target.height, at: event)
        return target.node
    }

    private mutating func charge(
        _ bytes: Int,
        depth: Int,
        at event: YAMLParser.Event
    ) throws(YAMLError) {
        expandedBytes += bytes
        deepest = max(deepest, depth)
        guard depth <= Self.maxDepth else {
            throw event.error("this is nested more than \(Self.maxDepth) deep", "nest it less")
        }
        guard expandedBytes <= Self.maxExpandedBytes else {
            let limit = ByteSize.text(Self.maxExpandedBytes)
            let remedy = "use fewer aliases, or fewer files at a time"
            throw event.error("with its aliases expanded, the YAML exceeds \(limit)", remedy)
        }
    }
}
