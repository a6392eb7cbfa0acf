import Bytes
import CExpat

/// An element of an XML response, without attributes and namespace prefix.
struct XMLElement: Sendable, Equatable {
    static let maxDepth = 16
    static let maxElements = 100_000

    let name: String
    var text = ""
    var children: [XMLElement] = []

    /// The first child of that name.
    subscript(name: String) -> XMLElement? { children.first { $0.name == name } }

    func all(_ name: String) -> [XMLElement] { children.filter { $0.name == name } }

    /// Parses the root element; `nil` for a document that is not well-formed, exceeds the limits,
    /// or declares a document type.
    static func parse(_ document: ByteSlice) -> XMLElement? {
        // AWS sends white space before a slow response, to keep the connection alive.
        let spaces = document.withUnsafeBytes { $0.prefix { $0 <= 0x20 }.count }
        let bytes = document.dropFirst(spaces)
        guard let count = Int32(exactly: bytes.count), count > 0,
            let parser = XML_ParserCreate("UTF-8")
        else { return nil }
        defer { XML_ParserFree(parser) }
        let builder = TreeBuilder(parser)
        XML_SetUserData(parser, Unmanaged.passUnretained(builder).toOpaque())
        XML_SetElementHandler(
            parser,
            { context, name, _ in TreeBuilder.of(context)?.open(name) },
            { context, _ in TreeBuilder.of(context)?.close() }
        )
        XML_SetCharacterDataHandler(parser) { context, text, count in
            TreeBuilder.of(context)?.add(UnsafeRawBufferPointer(start: text, count: Int(count)))
        }
        // Without a document type there are no entities to expand.
        XML_SetStartDoctypeDeclHandler(parser) { context, _, _, _, _ in
            TreeBuilder.of(context)?.refuse()
        }
        let status = withExtendedLifetime((builder, bytes)) {
            XML_Parse(parser, bytes.start?.assumingMemoryBound(to: CChar.self), count, 1)
        }
        return status == XML_STATUS_OK ? builder.root : nil
    }
}

private final class TreeBuilder {
    private(set) var root: XMLElement?
    private let parser: XML_Parser
    private var stack: [XMLElement] = []
    private var count = 0

    init(_ parser: XML_Parser) { self.parser = parser }

    static func of(_ context: UnsafeMutableRawPointer?) -> TreeBuilder? {
        context.map { Unmanaged<TreeBuilder>.fromOpaque($0).takeUnretainedValue() }
    }

    func open(_ name: UnsafePointer<CChar>?) {
        count += 1
        guard let name, stack.count < XMLElement.maxDepth, count <= XMLElement.maxElements else {
            return refuse()
        }
        stack.append(
            XMLElement(name: String(String(cString: name).split(separator: ":").last ?? ""))
        )
    }

    func add(_ text: UnsafeRawBufferPointer) {
        guard !stack.isEmpty else { return }
        stack[stack.count - 1].text += String(decoding: text, as: UTF8.self)
    }

    func close() {
        guard let element = stack.popLast() else { return }
        if stack.isEmpty { root = element } else { stack[stack.count - 1].children.append(element) }
    }

    func refuse() { XML_StopParser(parser, 0) }
}
