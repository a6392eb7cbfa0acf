/// A subject's name as the API and `_schemas` spell it: `:.context:name`, or `name` in the default context.
///
/// Each context has ids of its own.
package struct QualifiedSubject: Sendable, Hashable {
    package static let defaultContext = "."
    /// Has only a config and a mode, which apply to all contexts.
    static let globalContext = ".__GLOBAL"

    /// It begins with a dot.
    package let context: String
    /// Empty for the context itself, which has a config and a mode too.
    package let name: String

    package init(context: String, name: String) { (self.context, self.name) = (context, name) }

    /// A name without a context is in `parent`, as that of a reference or an alias is.
    package init(_ text: String, in parent: String = defaultContext) {
        let bytes = text.utf8
        guard Self.namesContext(text) else {
            self.init(context: parent, name: text)
            return
        }
        let context = bytes.dropFirst().prefix { $0 != UInt8(ascii: ":") }
        self.init(
            context: String(decoding: context, as: UTF8.self),
            name: String(decoding: bytes.dropFirst(context.count + 2), as: UTF8.self)
        )
    }

    static func namesContext(_ text: String) -> Bool { text.utf8.starts(with: ":.".utf8) }

    package var isInDefaultContext: Bool { context == Self.defaultContext }

    /// The spelling that is stored.
    package var text: String { isInDefaultContext ? name : ":\(context):\(name)" }

    /// The spelling that means this subject in every context.
    package var fullText: String { ":\(context):\(name)" }
}
