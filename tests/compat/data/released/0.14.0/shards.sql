SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.memberd_shards (
    service text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    value json NOT NULL,
    version bigint NOT NULL,
    alarm bigint
);
INSERT INTO public.memberd_shards VALUES ('chat', 'lobby', '["hello","gr\u00fc\u00dfe \ud83d\ude00","\u0000"]', 5866759055127857, NULL);
INSERT INTO public.memberd_shards VALUES ('chat', 'zoë/7 ''a"', '{"z":1e+100,"a":[null,true,-9223372036854775808],"":{}}', 3587603181798953, NULL);
INSERT INTO public.memberd_shards VALUES ('chat', 'empty', '[]', 2216498525527190, NULL);
INSERT INTO public.memberd_shards VALUES ('carts', 'lobby', '7', 2547418710340703, NULL);
INSERT INTO public.memberd_shards VALUES ('lots', 'vase', '{"price":"1.10","opened":"2001-02-03","bidders":{"7":"zo\u00eb"},"is_sold":false}', 1505541034220723, 981173106000007);
INSERT INTO public.memberd_shards VALUES ('lots', 'clock', '{"price":"1.10","opened":"2001-02-03","bidders":{"7":"zo\u00eb"},"is_sold":false}', 905555198599139, 32472144000000001);
INSERT INTO public.memberd_shards VALUES ('lots', 'lamp', '{"price":"1.10","opened":"2001-02-03","bidders":{"7":"zo\u00eb"},"is_sold":false}', 7003099798248704, NULL);
ALTER TABLE ONLY public.memberd_shards
    ADD CONSTRAINT memberd_shards_pkey PRIMARY KEY (key, service);
CREATE INDEX memberd_shards_alarm ON public.memberd_shards USING btree (service, alarm, key) WHERE (alarm IS NOT NULL);
