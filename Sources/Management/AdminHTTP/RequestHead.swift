import Admin
import CMicroHTTPD
import Security
import Synchronization

/// A header of the connection's current request.
func header(_ name: String, of connection: OpaquePointer) -> String? {
    MHD_lookup_connection_value(connection, .HEADER_KIND, name).map { String(cString: $0) }
}

extension AdminRequest {
    /// The head of the connection's current request; `path` still has its escapes.
    init(method: String, path: String, of connection: OpaquePointer, _ relayed: RelayedConnection?)
    {
        self.init(
            method: method,
            path: Self.unescaped(path.utf8),
            authorization: header("Authorization", of: connection),
            origin: header("Origin", of: connection),
            host: header("Host", of: connection),
            clientHost: Self.clientHost(of: connection)
        )
        segments = path.utf8.split(separator: UInt8(ascii: "/")).map(Self.unescaped)
        query = Self.query(of: connection)
        certificate = relayed?.chain.withLock { $0 }
        cookies = header("Cookie", of: connection)
        fetchSite = header("Sec-Fetch-Site", of: connection)
        consoleKey = header("X-Chronik-Console", of: connection)
        accept = header("Accept", of: connection)
        contentType = header("Content-Type", of: connection)
        userAgent = header("User-Agent", of: connection)
        lastEventID = header("Last-Event-ID", of: connection)
        usesTLS =
            relayed?.isPlain.load(ordering: .relaxed) == false
            || header("X-Forwarded-Proto", of: connection)?.lowercased().hasPrefix("https") == true
    }

    private static func clientHost(of connection: OpaquePointer) -> String {
        var text = [UInt8](repeating: 0, count: 64)
        chronik_mhd_peer(connection, &text, text.count)
        return ClientIdentity.host(ofPeer: String(decoding: text.prefix { $0 != 0 }, as: UTF8.self))
    }

    private static func query(of connection: OpaquePointer) -> [AdminRequest.Argument] {
        let collect: MHD_KeyValueIteratorN = { context, _, name, nameCount, value, valueCount in
            let texts = [(name, nameCount), (value, valueCount)].map {
                AdminRequest.unescaped(UnsafeRawBufferPointer(start: $0, count: $1))
            }
            // An empty argument, as after a trailing "&".
            guard nameCount > 0 || valueCount > 0 else { return .YES }
            context?.assumingMemoryBound(to: [AdminRequest.Argument].self).pointee
                .append((texts[0], texts[1]))
            return .YES
        }
        var arguments: [AdminRequest.Argument] = []
        withUnsafeMutablePointer(to: &arguments) {
            _ = MHD_get_connection_values_n(connection, .GET_ARGUMENT_KIND, collect, $0)
        }
        return arguments
    }

    private static func unescaped(_ text: some Collection<UInt8>) -> String {
        guard text.contains(UInt8(ascii: "%")) else { return String(decoding: text, as: UTF8.self) }
        var bytes = text.map(CChar.init(bitPattern:)) + [0]
        let count = MHD_http_unescape(&bytes)
        return String(decoding: bytes.prefix(count).map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}
