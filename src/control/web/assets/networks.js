// Compares IP addresses and networks.

const bitsOf = (number, width) => number.toString(2).padStart(width, "0");

function ipv4Bits(text) {
    const parts = text.split(".").map(Number);
    return /^\d+(\.\d+){3}$/.test(text) && parts.every(n => n < 256) && parts.map(n => bitsOf(n, 8)).join("");
}

// The URL parser validates the address, and leaves only hexadecimal groups and one "::" at most.
function ipv6Bits(text) {
    try {
        const [head, tail = ""] = new URL(`http://[${text}]`).hostname.slice(1, -1).split("::")
            .map(half => half.split(":").filter(Boolean).map(group => bitsOf(parseInt(group, 16), 16)).join(""));
        return head + tail.padStart(128 - head.length, "0");
    } catch {
        return false;
    }
}

// Returns the family and the network's bits as one string, or false. ::ffff:192.0.2.1 is an IPv4 address.
function networkBits(text) {
    const [, address = "", length] = text.match(/^([\da-f.:]+)(?:\/(\d+))?$/) || [];
    const family = address.includes(":") ? "6" : "4", bits = family === "6" ? ipv6Bits(address) : ipv4Bits(address);
    return bits && (family + bits.slice(0, length)).replace(/^60{80}1{16}/, "4");
}

// Tests whether two texts are addresses or networks, and have an address in common.
export function networksOverlap(first, second) {
    const a = networkBits(first), b = a && networkBits(second);
    return Boolean(b) && (a.startsWith(b) || b.startsWith(a));
}
